// `cargo xtask test lint` installs ESLint and these packages into the target directory.

const js = require('@eslint/js')
const globals = require('globals')

module.exports = [
  // This file predates the linter. Do not add to the list.
  { ignores: ['xtask/clients/kafkajs/adapter.js'] },
  js.configs.recommended,
  { languageOptions: { globals: globals.node } },
  { files: ['**/*.js'], languageOptions: { sourceType: 'commonjs' } },
]
