# `npm run format` applies this. The width is that of rustfmt.toml.
printWidth: 110
# The keys of a translation table are texts, so each one keeps its quotes.
quoteProps: preserve
embeddedLanguageFormatting: "off"
overrides:
  # As in k6's manual.
  - files: loadtest/**
    options:
      singleQuote: true
  # Old browsers must run this file, and they refuse a comma after the last argument.
  - files: page/public/requirements.js
    options:
      trailingComma: es5
