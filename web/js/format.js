// Numbers, times and names as people read them. All views use these functions.

const number = new Intl.NumberFormat('en', { maximumFractionDigits: 0 })
const fraction = new Intl.NumberFormat('en', { maximumFractionDigits: 1 })

/** 100000 is "100,000", and 4.25 is "4.3". @param {number} n */
export const count = (n) => (Math.abs(n) < 10 ? fraction : number).format(n)

/** "1 probe", "2 probes". @param {number} n @param {string} one @param {string} [many] */
export const plural = (n, one, many = `${one}s`) => `${count(n)} ${n === 1 ? one : many}`

/** 98214 is "98 k": for places where the exact number is not needed. @param {number} n */
export function brief(n) {
  for (const [name, unit] of Object.entries({ G: 1e9, M: 1e6, k: 1e3 })) {
    if (Math.abs(n) >= unit * 0.9995)
      return `${count(n / unit < 10 ? Math.round(n / unit / 0.1) * 0.1 : n / unit)} ${name}`
  }
  return count(n)
}

/** Messages per second, or over a longer time if there are few: 0.02 is "1.2/min". @param {number} perSecond */
export function rate(perSecond) {
  if (!(perSecond > 0)) return '0/s'
  for (const [name, seconds] of Object.entries({ s: 1, min: 60, h: 3600 })) {
    if (perSecond * seconds >= 0.1) return `${brief(perSecond * seconds)}/${name}`
  }
  return `${brief(perSecond * 86_400)}/day`
}

/** Milliseconds: 0.42 is "0.42 ms", 1500 is "1.5 s". @param {number} t */
export function ms(t) {
  if (t >= 999.5) return `${(t / 1000).toFixed(t < 9950 ? 1 : 0)} s`
  return `${t < 1 ? t.toFixed(2) : t < 10 ? t.toFixed(1) : t.toFixed(0)} ms`
}

/** Percent. It never rounds up to 100, so that one failure is visible. @param {number} p */
export function percent(p) {
  if (p >= 100 || p === 0) return `${p} %`
  const digits = p > 99.99 ? 3 : p > 90 ? 2 : 1
  return `${(Math.floor(p * 10 ** digits + 1e-6) / 10 ** digits).toFixed(digits)} %`
}

/** @param {number} n */
export function bytes(n) {
  const units = ['B', 'KB', 'MB', 'GB', 'TB']
  let unit = 0
  while (n >= 999.5 && unit < units.length - 1) {
    n /= 1000
    unit++
  }
  return `${n >= 10 || unit === 0 ? n.toFixed(0) : n.toFixed(1)} ${units[unit]}`
}

/** Seconds in at most two units: "14 min", "2 h 10 min", "6 days". @param {number} seconds */
export function span(seconds) {
  const s = Math.max(0, Math.round(seconds))
  if (s < 60) return `${s} s`
  const minutes = Math.floor(s / 60)
  if (minutes < 60) return `${minutes} min`
  const hours = Math.floor(minutes / 60)
  if (hours < 24) return minutes % 60 ? `${hours} h ${minutes % 60} min` : `${hours} h`
  return plural(Math.floor(hours / 24), 'day')
}

/** Seconds since a time. @param {string | number | Date} at @param {Date} now */
export const secondsSince = (at, now) => (now.getTime() - new Date(at).getTime()) / 1000

/** How long ago a time was: "14 min". @param {string | number | Date} at @param {Date} now */
export const age = (at, now) => span(secondsSince(at, now))

/**
 * The period that the rates of topics and flows cover. The broker counts only while a view asks for them.
 *
 * @param {string} since when it began to count
 * @param {Date} now
 */
export function ratePeriod(since, now) {
  const seconds = Math.max(1, Math.floor(secondsSince(since, now)))
  return seconds < 60 ? `the last ${span(seconds)}` : 'the last minute'
}

/** "14:32" in local time. @param {Date} date @param {boolean} [seconds] */
export const clock = (date, seconds = false) =>
  date.toLocaleTimeString('en-GB', {
    hour: '2-digit',
    minute: '2-digit',
    second: seconds ? '2-digit' : undefined,
  })

/** "18 Dec". @param {Date} date */
export const day = (date) => date.toLocaleDateString('en-GB', { day: 'numeric', month: 'short' })

/** "14:32" if it was today, else "18 Dec 14:32". @param {Date} date @param {Date} now */
export const moment = (date, now) =>
  date.toDateString() === now.toDateString() ? clock(date) : `${day(date)} ${clock(date)}`

/** Control and format characters, line separators, and letters without a shape. */
const invisible = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]|\u034f|\u115f|\u1160|\u17b4|\u17b5|\u3164|\uffa0/gu

/**
 * Makes an untrusted name safe to display: replaces control and direction characters, and truncates long text. Use it
 * for all text that comes from clients, in an element of the class "name".
 *
 * @param {string} text
 * @param {number} [most] length in characters
 */
export function name(text, most = 200) {
  const visible = text
    .slice(0, most * 2 + 2)
    .toWellFormed()
    .replace(invisible, '\ufffd')
  const letters = [...visible]
  return letters.length > most ? `${letters.slice(0, most).join('')}…` : visible
}

/** Like `name`, but leaves out the middle, because names often differ only at the end. @param {string} text @param {number} most */
export function shortName(text, most) {
  const letters = [...name(text, 1000)]
  const start = Math.floor(most * 0.42)
  if (letters.length > most) letters.splice(start, letters.length - most + 1, '…')
  return letters.join('')
}

/** A text without the colour codes of a terminal, which ESPHome puts into its log. @param {string} text */
// eslint-disable-next-line no-control-regex
export const withoutColors = (text) => text.replace(/\x1b\[[\d;]*m/g, '')

/** A payload as one line, without the final NUL of a C string. @param {string} text @param {number} most characters */
export const oneLine = (text, most) => name(withoutColors(text).replace(/\0$/, '').replace(/\s+/g, ' '), most)

/** Parses JSON, and returns undefined if the text is invalid. @param {string | null} text */
export function parseJSON(text) {
  try {
    return JSON.parse(text ?? '')
  } catch {
    return undefined
  }
}

/** Formats a message from the API as a sentence, with a capital letter and a full stop. @param {string} text */
export const asSentence = (text) =>
  text.replace(/^[a-z](?=[a-z]* )/, (first) => first.toUpperCase()).replace(/[^.?…]$/, '$&.')
