import js from "@eslint/js";

export default [
  js.configs.recommended,
  // TypeScript finds undefined names, and knows those of the browser and of k6.
  { rules: { "no-undef": "off" } },
];
