// `cargo xtask test lint` installs ESLint and these packages into the target directory.

const js = require('@eslint/js')
const globals = require('globals')

const CONSOLE = 'broker/src/admin/console/web/**/*.js'

// These parse a string as markup, and the console's strings come from clients.
const MARKUP_SINKS = ['innerHTML', 'outerHTML', 'insertAdjacentHTML', 'setHTMLUnsafe', 'srcdoc', 'write']

module.exports = [
  // This file predates the linter. Do not add to the list.
  { ignores: ['xtask/clients/kafkajs/adapter.js'] },
  js.configs.recommended,
  { ignores: [CONSOLE], languageOptions: { globals: globals.node } },
  { files: ['**/*.js'], languageOptions: { sourceType: 'commonjs' } },
  // Its tests pass functions to the browser.
  { files: ['xtask/console/*.js'], languageOptions: { globals: globals.browser } },
  {
    files: [CONSOLE],
    languageOptions: { sourceType: 'module', globals: globals.browser },
    rules: {
      'no-eval': 'error',
      'no-new-func': 'error',
      'no-restricted-properties': [
        'error',
        ...MARKUP_SINKS.map((property) => ({ property, message: 'Build elements with dom.js.' })),
      ],
    },
  },
]
