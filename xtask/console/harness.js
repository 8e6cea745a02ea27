// Starts headless Chromium for a test of the web console.
//
// Usage: node SCRIPT OTTLA DIRECTORY CLUSTER [SOURCE], where CLUSTER is the JSON line of `ottla dev --faults`,
// and SOURCE is the address of another cluster. `chromium` must be on the PATH.

const assert = require('node:assert/strict')
const { spawn } = require('node:child_process')
const { once } = require('node:events')
const fs = require('node:fs')
const path = require('node:path')
const { chromium } = require('playwright-core')

const [binary, directory, ready, source] = process.argv.slice(2)
const { control, nodes, librdkafka_config: commandConfig } = JSON.parse(ready)
const bootstrap = nodes[0].address

/** The super user of `ottla dev --secure`. Commands log in with PLAIN, because SCRAM is slow in a debug build. */
const admin = commandConfig &&
  { username: 'admin', password: fs.readFileSync(path.join(commandConfig, '../password'), 'utf8').trim() }

/** The timeout of every wait, which must suffice on a loaded machine. */
const WAIT_MS_MAX = 120_000

/** The tests continue in the last one. */
const VIEWPORTS = { narrow: { width: 390, height: 800 }, wide: { width: 1280, height: 800 } }

const children = new Set()

/** Starts a client command, which is killed when the test ends. Its standard input stays open. */
function client(...args) {
  const target = args.includes('--bootstrap') ? [] : ['--bootstrap', bootstrap]
  if (commandConfig) target.push('--command-config', commandConfig, '--timeout', `${WAIT_MS_MAX / 1000}`)
  const child = spawn(binary, [...args, ...target], { stdio: ['pipe', 'ignore', 'inherit'] })
  children.add(child)
  child.on('exit', () => children.delete(child))
  return child
}

/** Runs a client command that must succeed. */
async function run(args, input = '') {
  const child = client(...args)
  child.stdin.end(input)
  assert.deepEqual(await once(child, 'exit'), [0, null], `ottla ${args.slice(0, 6).join(' ')}`)
}

async function kill(node) {
  const response = await fetch(`${control}/nodes/${node}/kill`, { method: 'POST' })
  assert.ok(response.ok, await response.text())
}

function launchBrowser() {
  const candidates = process.env.PATH.split(path.delimiter).map((it) => path.join(it, 'chromium'))
  return chromium.launch({
    executablePath: candidates.find((it) => fs.existsSync(it)),
    args: ['--disable-gpu', '--disable-quic', '--disable-background-networking', '--disable-component-update', '--disable-sync'],
  })
}

/** A browser tab that records every error, and refuses every request to another origin. */
class Tab {
  faults = []
  /** The failed requests that the test provokes, as Chromium logs them. */
  expectedFailures = null

  static async open(browser, url, login = admin) {
    // The browser does not know the authority that a secure cluster generates.
    const secure = login && { httpCredentials: login, ignoreHTTPSErrors: true }
    const page = await browser.newPage({ viewport: VIEWPORTS.wide, ...secure })
    const tab = Object.assign(new Tab(), { page, url })
    page.setDefaultTimeout(WAIT_MS_MAX)
    page.on('pageerror', (error) => tab.faults.push(error.stack))
    page.on('dialog', (dialog) => tab.faults.push(`a script ran: ${dialog.message()}`))
    page.on('console', (message) => {
      const isFault = message.type() === 'error' && !tab.expectedFailures?.test(message.text())
      if (isFault) tab.faults.push(`${message.text()} at ${message.location().url}`)
    })
    await page.route((target) => !target.href.startsWith(url), (route) => {
      tab.faults.push(`a request to another origin: ${route.request().url()}`)
      return route.abort()
    })
    return tab
  }

  /** Opens another tab, as a user of a secure cluster. */
  logIn(username, password) {
    return Tab.open(this.page.context().browser(), this.url, { username, password })
  }

  async visit(route, params = {}) {
    await this.page.goto(`${this.url}#/${route}?${new URLSearchParams(params)}`)
  }

  /** Waits until the page shows all of these texts. */
  async shows(...texts) {
    for (const text of texts) await this.page.getByText(text).first().waitFor()
  }

  async click(name, role = 'link') {
    await this.page.getByRole(role, { name, exact: true }).first().click()
  }

  /** Waits until a column of the page's first table starts with these cells, and has `count` of them. */
  async hasColumn(index, cells, count = cells.length) {
    await this.page.waitForFunction(([index, cells, count]) => {
      const rows = [...(document.querySelector('tbody')?.rows ?? [])]
      return rows.length === count && cells.every((it, row) => rows[row].cells[index].textContent === it)
    }, [index, cells, count])
  }

  /** Checks the page for markup and errors, and saves screenshots: narrow and wide, dark and light. */
  async check(name) {
    const { page } = this
    assert.equal(await page.locator('body :is(script, img:not(.brand img))').count(), 0, name)
    for (const [layout, viewport] of Object.entries(VIEWPORTS)) {
      await page.setViewportSize(viewport)
      for (const colorScheme of ['dark', 'light']) {
        await page.emulateMedia({ colorScheme })
        await page.screenshot({ path: path.join(directory, `${name}.${layout}.${colorScheme}.png`) })
      }
      const overflows = () => [document.documentElement, ...document.querySelectorAll('dialog[open]')]
        .some((it) => it.scrollWidth > it.clientWidth)
      assert.equal(await page.evaluate(overflows), false, `${name} is wider than the ${layout} window`)
    }
    assert.deepEqual(this.faults, [], name)
    console.log(`${name}: ok at ${process.uptime().toFixed(1)} s`)
  }
}

/** Runs `body` with a tab on the first node's console. */
async function test(body) {
  const launching = launchBrowser()
  let tab
  try {
    tab = await Tab.open(await launching, `${nodes[0].admin}/`)
    await body(tab)
  } catch (error) {
    process.exitCode = 1
    console.error(error, tab?.faults, (await tab?.page.locator('body').innerText())?.slice(0, 2000))
    await tab?.page.screenshot({ path: path.join(directory, 'failure.png') })
  } finally {
    children.forEach((child) => child.kill('SIGKILL'))
    await (await launching).close()
  }
  // A client library may still be trying to reconnect.
  process.exit()
}

module.exports = { bootstrap, client, kill, nodes, run, source, test }
