// Conversions to text. Keys and values are binary strings, with one character per byte, as atob returns them.

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const hexByte = (character) => character.charCodeAt(0).toString(16).padStart(2, "0");

/** Null unless the bytes are UTF-8. */
export function decode(bytes) {
  try {
    return decoder.decode(Uint8Array.from(bytes, (character) => character.charCodeAt(0)));
  } catch {
    return null;
  }
}

export const encode = (text) => Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join("");
const escaped = (bytes) => Array.from(bytes, (character) => `\\x${hexByte(character)}`).join("");

/** For keys: bytes that are invalid, invisible or would reorder the text appear as \xNN. */
export function bytesText(bytes) {
  return decode(bytes)?.replace(/[\p{Cc}\p{Cf}]/gu, (found) => escaped(encode(found))) ?? bytes.replace(/[^ -~]/g, escaped);
}

const INVISIBLE = /[^\P{Cc}\t\n]|\p{Bidi_Control}/gu;

export function valueText(bytes) {
  return decode(bytes)?.replace(INVISIBLE, (found) => escaped(encode(found))) ?? bytes.replace(/[^ -~\t\n]/g, escaped);
}

/** For JSON, YAML and names: characters that are invisible or would reorder the text appear as \uNNNN. */
export const visible = (text) => text.replace(INVISIBLE, (found) => `\\u${found.charCodeAt(0).toString(16).padStart(4, "0")}`);

/** The URL fragment of a key or a prefix. Bytes are percent-encoded one by one, because a key need not be UTF-8. */
export function fragmentOf({ key, directory }) {
  if (!key) return "#keys";
  return `#${directory ? "prefix" : "key"}=${key.replace(/[^\w/.:~-]/g, (byte) => `%${hexByte(byte).toUpperCase()}`)}`;
}

/** Null for the fragment of another view. */
export function entryOf(fragment) {
  const [found, kind, text = ""] = fragment.match(/^#(?:keys|(key|prefix)=(.*))$/) ?? [];
  if (!found) return null;
  const key = encode(text).replace(/%([0-9a-f]{2})/gi, (_, digits) => fromHex(digits));
  return { key, directory: kind !== "key" || !key };
}

/** Whether a text area returns these bytes unchanged. It rewrites carriage returns, and hides other control characters. */
export const isPlainText = (bytes) => !/[^\P{Cc}\t\n]/u.test(decode(bytes) ?? "\0");

const rowsOf16 = (bytes) => bytes.match(/[^]{1,16}/g) ?? [];
const hexRow = (row) => Array.from(row, hexByte).join(" ");
export const toHex = (bytes) => rowsOf16(bytes).map(hexRow).join("\n");

export function fromHex(text) {
  const digits = text.replace(/\s/g, "");
  if (digits.length % 2 || /[^0-9a-f]/i.test(digits)) throw new Error("hex needs two digits, 0-9 or a-f, for each byte");
  return digits.replace(/../g, (pair) => String.fromCharCode(parseInt(pair, 16)));
}

export function hexDump(bytes) {
  const line = (row, index) =>
    `${(index * 16).toString(16).padStart(6, "0")}  ${hexRow(row).padEnd(47)}  ${row.replace(/[^ -~]/g, ".")}`;
  return rowsOf16(bytes).map(line).join("\n");
}

/** Null unless the text is JSON. Works on tokens, because parsing rounds large numbers and reorders keys. */
export function indentJSON(text) {
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  let depth = 0;
  const newline = () => "\n" + "  ".repeat(Math.min(depth, 40));
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") {
      depth++;
      return token + newline();
    }
    if (token === "}" || token === "]") {
      depth--;
      return newline() + token;
    }
    if (token === ",") return token + newline();
    if (token === ":") return ": ";
    return token[0] === '"' ? token : token.replace(/\s/g, "");
  });
}

/** Lines as [mark, text], where the mark is " ", "-" or "+". */
export function difference(before, after) {
  const [a, b] = [before.split("\n"), after.split("\n")];
  let [start, end] = [0, 0];
  while (start < a.length && a[start] === b[start]) start++;
  while (end < Math.min(a.length, b.length) - start && a.at(-1 - end) === b.at(-1 - end)) end++;
  const [old, fresh] = [a.slice(start, a.length - end), b.slice(start, b.length - end)];
  const marked = (mark, lines) => lines.map((line) => [mark, line]);
  // The alignment is quadratic, so a large change appears as one replacement.
  const middle = old.length * fresh.length > 2e6 ? [...marked("-", old), ...marked("+", fresh)] : align(old, fresh);
  return [...marked(" ", a.slice(0, start)), ...middle, ...marked(" ", a.slice(a.length - end))];
}

/** By the longest common subsequence. */
function align(a, b) {
  const width = b.length + 1;
  const common = new Uint16Array((a.length + 1) * width);
  const at = (i, j) => common[i * width + j];
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      common[i * width + j] = a[i] === b[j] ? at(i + 1, j + 1) + 1 : Math.max(at(i + 1, j), at(i, j + 1));
    }
  }
  const lines = [];
  for (let i = 0, j = 0; i < a.length || j < b.length; ) {
    if (a[i] === b[j]) {
      lines.push([" ", a[i++]]);
      j++;
    } else if (j === b.length || (i < a.length && at(i + 1, j) >= at(i, j + 1))) lines.push(["-", a[i++]]);
    else lines.push(["+", b[j++]]);
  }
  return lines;
}

export const number = (value) => value.toLocaleString("en-US", { maximumFractionDigits: value < 10 ? 1 : 0 });
export const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;
export const milliseconds = (seconds) => `${seconds < 0.001 ? +(seconds * 1000).toFixed(2) : number(seconds * 1000)}\u00a0ms`;

export function size(bytes) {
  const power = Math.max(0, Math.min(4, Math.floor(Math.log2(bytes) / 10)));
  return `${number(bytes / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

export function duration(seconds) {
  if (seconds < 120) return `${Math.round(seconds)} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  return seconds < 172800 ? `${Math.floor(seconds / 3600)} h` : counted(Math.floor(seconds / 86400), "day");
}

/** For values that are read once and do not follow changes. */
export const asOfNow = () => `as of ${new Date().toLocaleTimeString("en-GB")}`;

/** In UTC, as `backup restore --at` takes it. */
export const timestamp = (seconds) => new Date(seconds * 1000).toJSON()?.replace(/\.\d+Z/, "Z") ?? "–";
