// Starts `ottla dev` and headless Chromium for a test of the web console.
//
// Usage: node SCRIPT OTTLA DIRECTORY BASE_PORT. `chromium` must be on the PATH.

const assert = require('node:assert/strict')
const { spawn } = require('node:child_process')
const { once } = require('node:events')
const fs = require('node:fs')
const path = require('node:path')
const { chromium } = require('playwright-core')

const [binary, directory, basePort] = process.argv.slice(2)
const bootstrap = `127.0.0.1:${basePort}`
const data = path.join(directory, 'data')

/** The timeout of every wait, which must suffice on a loaded machine. */
const WAIT_MS_MAX = 120_000

const children = new Set()

/** Starts a process that is killed when the test ends. */
function start(args, stdio) {
  const child = spawn(binary, args, { stdio })
  children.add(child)
  child.on('exit', () => children.delete(child))
  return child
}

/** Starts a client command. Its standard input stays open. */
function client(...args) {
  return start([...args, '--bootstrap', bootstrap], ['pipe', 'ignore', 'inherit'])
}

/** Runs a client command that must succeed. */
async function run(args, input = '') {
  const child = client(...args)
  child.stdin.end(input)
  assert.deepEqual(await once(child, 'exit'), [0, null], `ottla ${args.slice(0, 6).join(' ')}`)
}

/** Resolves to the console's address and the nodes' process ids, as the welcome message has them. */
function startCluster(nodes, settings) {
  const sets = [...settings, 'ottla.log.dir.free.bytes.min=0'].flatMap((it) => ['--set', it])
  const args = ['dev', '--nodes', String(nodes), '--base-port', basePort, '--dir', data, ...sets]
  const dev = start(args, ['ignore', 'pipe', fs.openSync(path.join(directory, 'nodes.log'), 'w')])
  return new Promise((resolve, reject) => {
    let welcome = ''
    dev.on('exit', () => reject(new Error(`the cluster did not start: see ${directory}/nodes.log`)))
    dev.stdout.on('data', (text) => {
      welcome += text
      const [, pids, url] = /process ids are ([\d, ]+):.*console is on (\S+)\n/s.exec(welcome) ?? []
      if (url) resolve({ url, pids: pids.split(', ').map(Number) })
    })
  })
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

  static async open(browser, url) {
    const page = await browser.newPage({ viewport: { width: 1280, height: 800 } })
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

  /** Checks the page for markup and errors, and saves a screenshot. */
  async check(name) {
    assert.equal(await this.page.locator('body :is(script, img:not(.brand img))').count(), 0, name)
    const overflows = () => document.documentElement.scrollWidth > innerWidth
    assert.equal(await this.page.evaluate(overflows), false, `${name} is wider than the window`)
    assert.deepEqual(this.faults, [], name)
    await this.page.screenshot({ path: path.join(directory, `${name}.png`) })
    console.log(`${name}: ok at ${process.uptime().toFixed(1)} s`)
  }
}

/** Runs `body` with a tab on the first node's console, and with the nodes' process ids. */
async function test(nodes, settings, body) {
  fs.rmSync(directory, { recursive: true, force: true })
  fs.mkdirSync(directory, { recursive: true })
  const launching = launchBrowser()
  let tab
  try {
    const [browser, { url, pids }] = await Promise.all([launching, startCluster(nodes, settings)])
    tab = await Tab.open(browser, url)
    await body(tab, pids)
  } catch (error) {
    process.exitCode = 1
    console.error(error, tab?.faults, (await tab?.page.locator('body').innerText())?.slice(0, 2000))
    await tab?.page.screenshot({ path: path.join(directory, 'failure.png') })
  } finally {
    // A second signal makes `ottla dev` kill its nodes, which could not stop cleanly without a quorum.
    const signalling = setInterval(() => children.forEach((child) => child.kill('SIGINT')), 50)
    await Promise.all([...children].map((child) => once(child, 'exit')))
    clearInterval(signalling)
    await (await launching).close()
    fs.rmSync(data, { recursive: true, force: true, maxRetries: 10 })
  }
  // A client library may still be trying to reconnect.
  process.exit()
}

module.exports = { bootstrap, client, run, test }
