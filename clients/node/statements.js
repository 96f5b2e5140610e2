// Checks of arguments and of the caller's SQL, and the text form of values.
'use strict';

// @ts-expect-error: the driver's declarations omit this module.
const { prepareValue } = require('pg/lib/utils');

const QUOTED = /--[^\n]*|\/\*.*?\*\/|\bE'(?:[^'\\]|\\.|'')*'|'[^']*'|\$(?:[a-z_]\w*)?\$.*?\$\w*\$/gis;
const KEY_WRITE = /\bpaxos_(?:put|insert|update|cas|delete|batch|clear|increment|txn|lease_put)\w*\s*\(/g;
const TABLE_WRITE = /\b(?:insert\s+into|delete\s+from|merge\s+into|update\s[^(]*?\bset)\b/;
const ID_ARGUMENT = /\brequest_id\s*(?:=>|:=)\s*(?:\$(\d+)|(?:cast\s*)?\(\s*\$(\d+)(?:\s+as\s+\w+|::\w+)?\s*\))(?:\s*::\s*[\w.]+)*\s*[,)]/;

/** Converts the values before anything is sent, so that an error here leaves no doubt. @param {unknown[]} values */
function prepared(values) {
  if (!Array.isArray(values)) throw new TypeError('the values of a statement must be an array');
  if (values.includes(undefined)) throw new TypeError('a value of the statement is undefined; pass null for NULL');
  return values.map((value) => prepareValue(value));
}

/** Returns the position after the parenthesis that encloses the given one. @param {string} code @param {number} position */
function startOfCall(code, position) {
  for (let depth = 0; position > 0; position--) {
    depth += Number(code[position - 1] === ')') - Number(code[position - 1] === '(');
    if (depth < 0) break;
  }
  return position;
}

/** @param {string} sql @param {unknown[]} values */
function checkWrite(sql, values) {
  const code = sql.replace(QUOTED, ' ').replaceAll('"', '').toLowerCase();
  const argument = ID_ARGUMENT.exec(code);
  if (!argument || Number(argument[1] ?? argument[2]) !== values.length + 1)
    throw new TypeError(`the statement must pass its last parameter as request_id => $${values.length + 1}`);
  const call = startOfCall(code, argument.index);
  if (TABLE_WRITE.test(code) || [...code.matchAll(KEY_WRITE)].some((write) => write.index + write[0].length !== call))
    throw new TypeError('the statement has a write that its request ID does not cover; use txn() for several writes');
}

/** @param {unknown} text */
function checked(text) {
  if (typeof text !== 'string') throw new TypeError(`expected a string, not ${text === null ? text : typeof text}`);
  // It would be stored as U+FFFD, like any other.
  if (/\p{Surrogate}/u.test(text)) throw new TypeError('a string has half of a surrogate pair');
  return text;
}

/** @param {unknown} value */
function asText(value) {
  return value instanceof Uint8Array ? `\\x${Buffer.from(value.buffer, value.byteOffset, value.length).toString('hex')}` : checked(value);
}

/** @param {string} value */
function asBytes(value) {
  return value.length % 2 === 0 && /^\\x[0-9a-fA-F]*$/.test(value) ? Buffer.from(value.slice(2), 'hex') : Buffer.from(value);
}

/** @param {number | undefined} milliseconds */
function interval(milliseconds) {
  if (milliseconds === undefined) return null;
  if (!Number.isFinite(milliseconds)) throw new TypeError('a time must be a number of milliseconds');
  return `${Math.round(milliseconds)} ms`;
}

/** @param {unknown} options @param {string[]} allowed */
function checkOptions(options, ...allowed) {
  if (typeof options !== 'object') throw new TypeError(`the options must be an object, not a ${typeof options}`);
  for (const name in options) if (!allowed.includes(name)) throw new TypeError(`the option "${name}" does not apply to this call`);
}

module.exports = { asBytes, asText, checkOptions, checkWrite, checked, interval, prepared };
