// Operates the dialog of one of the console's actions.

const assert = require('node:assert/strict')

/** The open dialog of an action. */
class Dialog {
  /** `within` is the part of the page that has the button, such as a row. */
  static async open(tab, button, within = tab.page) {
    await within.getByRole('button', { name: button, exact: true }).first().click()
    return Object.assign(new Dialog(), { root: tab.page.locator('.action-dialog') })
  }

  field(label) {
    return this.root.getByLabel(label, { exact: true }).last()
  }

  async fill(fields) {
    for (const [label, text] of Object.entries(fields)) await this.field(label).fill(text)
  }

  /** Clicks a button, and waits for a text in the dialog. */
  async press(name, text) {
    await this.root.getByRole('button', { name, exact: true }).click()
    if (text) await this.root.getByText(text).first().waitFor()
  }

  /** Submits the form, waits for a text in the result, and closes the dialog. */
  async finish(name, text) {
    await this.press(name, text)
    await this.press('Close')
  }

  /** Whether the current step has a button. */
  offers(name) {
    return this.root.getByRole('button', { name, exact: true }).isVisible()
  }

  /** Checks that a wrong name does not submit the form, and then confirms it. */
  async confirm(noun, name) {
    const field = this.field(`Type the ${noun}'s name to confirm`)
    await field.fill(`${name} `)
    assert.equal(await field.evaluate((it) => it.form.checkValidity()), false)
    await field.fill(name)
  }
}

module.exports = { Dialog }
