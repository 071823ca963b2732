// ESLint's recommended rules, for the console in a browser and for the scripts of CI under Node.js.
const globals = require("globals");

module.exports = [
  require("@eslint/js").configs.recommended,
  { ignores: ["ci/**"], languageOptions: { globals: globals.browser } },
  { files: ["ci/**"], languageOptions: { sourceType: "commonjs", globals: globals.node } },
];
