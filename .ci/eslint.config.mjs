import js from "@eslint/js";

export default [
  js.configs.recommended,
  // TypeScript finds undefined names, and knows those of the browser and of k6.
  { rules: { "no-undef": "off" } },
  // Prettier moves a long statement below its `if`, and adds no braces.
  { rules: { curly: ["error", "multi-line"] } },
];
