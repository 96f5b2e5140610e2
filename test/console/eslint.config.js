import js from "@eslint/js";
import globals from "globals";

const markup = ["innerHTML", "outerHTML", "insertAdjacentHTML"].map((property) => ({
	property,
	message: "Build elements with dom.js.",
}));

export default [
	js.configs.recommended,
	{ rules: { eqeqeq: "error", "prefer-const": "error", "max-lines-per-function": ["error", 70] } },
	{
		files: ["page/*.js"],
		languageOptions: { globals: globals.browser },
		rules: { "no-restricted-properties": ["error", ...markup] },
	},
	// Tests also have functions that run in the browser.
	{ files: ["*.js"], languageOptions: { globals: { ...globals.node, ...globals.browser } } },
];
