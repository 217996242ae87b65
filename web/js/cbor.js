// Reads CBOR (RFC 8949), which many devices send instead of JSON.

/** A decoded number or byte string, with the exact text to display for it. */
export class Literal {
  /** @param {string} text @param {number} [value] */
  constructor(text, value) {
    this.text = text
    this.value = value
  }
}

const deepest = 32

/**
 * Decodes a CBOR item. Throws unless the bytes hold exactly one valid item.
 *
 * @param {Uint8Array} bytes
 * @returns {unknown} objects, arrays, texts, truth values, null, and Literal for the rest
 */
export function decode(bytes) {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const texts = new TextDecoder('utf-8', { fatal: true })
  let at = 0

  /** @param {number} size */
  const take = (size) => {
    if (size > bytes.length - at) throw new Error('Unexpected end of data.')
    at += size
    return at - size
  }

  /** @param {number} info @returns {bigint} */
  const argument = (info) => {
    if (info < 24) return BigInt(info)
    if (info === 24) return BigInt(view.getUint8(take(1)))
    if (info === 25) return BigInt(view.getUint16(take(2)))
    if (info === 26) return BigInt(view.getUint32(take(4)))
    if (info === 27) return view.getBigUint64(take(8))
    throw new Error('This is not CBOR.')
  }

  /** @param {number} depth @returns {unknown} */
  const item = (depth) => {
    if (depth > deepest) throw new Error('The data is nested too deeply.')
    const first = view.getUint8(take(1))
    const [major, info] = [first >> 5, first & 31]
    const open = info === 31 // the length is not known before
    if (major === 7) return simple(info)
    if (open && (major < 2 || major === 6)) throw new Error('This is not CBOR.')
    const n = open ? undefined : argument(info)
    const more = (/** @type {number} */ i) => {
      if (n !== undefined) return i < n
      if (at < bytes.length && bytes[at] === 0xff) return void at++
      return true
    }
    if (major === 0) return new Literal(String(n), Number(n))
    if (major === 1) return new Literal(String(-1n - /** @type {bigint} */ (n)), -1 - Number(n))
    if (major === 2 || major === 3) {
      if (n === undefined) {
        const parts = []
        while (more(0)) parts.push(item(depth + 1))
        return parts.map((part) => (part instanceof Literal ? part.text : String(part))).join('')
      }
      const from = take(Number(n))
      const part = bytes.subarray(from, at)
      return major === 3 ? texts.decode(part) : new Literal(hex(part))
    }
    if (major === 4) {
      const list = []
      for (let i = 0; more(i); i++) list.push(item(depth + 1))
      return list
    }
    if (major === 5) {
      /** @type {[string, unknown][]} */
      const entries = []
      for (let i = 0; more(i); i++) {
        const key = item(depth + 1)
        entries.push([
          key instanceof Literal ? key.text : typeof key === 'string' ? key : JSON.stringify(key),
          item(depth + 1),
        ])
      }
      return new Map(entries)
    }
    return item(depth + 1) // a tag says what the item means
  }

  /** @param {number} info */
  const simple = (info) => {
    if (info === 20 || info === 21) return info === 21
    if (info === 22 || info === 23) return null
    if (info === 25) return float(half(view.getUint16(take(2))))
    if (info === 26) return float(view.getFloat32(take(4)))
    if (info === 27) return float(view.getFloat64(take(8)))
    throw new Error('This is not CBOR.')
  }

  const value = item(0)
  if (at < bytes.length) throw new Error('There is more than one item.')
  return value
}

/** @param {number} value */
const float = (value) => new Literal(String(value), value)

/** @param {number} bits */
function half(bits) {
  const exponent = (bits >> 10) & 31
  const fraction = bits & 1023
  const sign = bits & 0x8000 ? -1 : 1
  if (exponent === 0) return sign * fraction * 2 ** -24
  if (exponent === 31) return fraction ? NaN : sign * Infinity
  return sign * (1024 + fraction) * 2 ** (exponent - 25)
}

/** @param {Uint8Array} bytes */
export const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ')
