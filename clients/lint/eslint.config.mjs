// tools/check-clients passes the files, and has the list of those that are exempt.
import js from "@eslint/js";
import globals from "globals";
import typescript from "typescript-eslint";

export default [
  js.configs.recommended,
  ...typescript.configs.recommended,
  { languageOptions: { globals: globals.node }, rules: { eqeqeq: "error" } },
  { files: ["clients/**/*.ts"], rules: { "@typescript-eslint/explicit-function-return-type": ["error", { allowExpressions: true }] } },
  { files: ["clients/**/*.ts"], rules: { "no-restricted-imports": ["error", { name: "./index.js", message: "It imports every other file." }] } },
  { files: ["**/*.js"], languageOptions: { sourceType: "commonjs" }, rules: { "@typescript-eslint/no-require-imports": "off" } },
  { files: ["**/*.jest.js"], languageOptions: { globals: globals.jest } },
];
