// The lints of the web UI and its tests. server/web-ui/check runs them from the repository's root.

import js from "@eslint/js";

/** Properties that turn text into markup. The content security policy refuses them too, but only when they run. */
const MARKUP = ["innerHTML", "outerHTML", "insertAdjacentHTML", "setHTMLUnsafe", "parseFromString", "srcdoc"];

export default [
  { ignores: ["server/web-ui/web/vendor/"] },
  js.configs.recommended,
  {
    rules: {
      // tsc finds these, and knows the names of the browser and of Node.
      "no-undef": "off",
      eqeqeq: ["error", "smart"],
      "no-eval": "error",
      "no-new-func": "error",
      "no-throw-literal": "error",
      "no-var": "error",
      "prefer-const": "error",
      "no-restricted-properties": [
        "error",
        ...MARKUP.map((property) => ({ property, message: "Users' text must stay text: build elements instead." })),
      ],
    },
  },
];
