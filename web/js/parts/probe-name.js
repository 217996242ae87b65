// Display names for rules, and for the probes that the broker creates automatically.
import { h } from '../dom.js'
import { name } from '../format.js'

/** @type {Record<string, string>} */
const transports = { tcp: '', tls: ', TLS', ws: ', WebSocket', wss: ', WebSocket with TLS' }
const everywhere = ['', '0.0.0.0', '[::]']

/** The titles of rules, by name. Alerts, silences and problems have only the name. @type {Map<string, string | undefined>} */
const ruleTitles = new Map()

/**
 * A view that may name rules calls this before it draws. Rules with equal titles keep their names.
 *
 * @param {{ probe: string, title?: string }[]} probes one item for each probe and location
 */
export function noteTitles(probes = []) {
  for (const [title, same] of Map.groupBy(probes, (it) => it.title)) {
    const isUnique = same.every((it) => it.probe === same[0].probe)
    for (const it of same) ruleTitles.set(it.probe, isUnique ? title : undefined)
  }
}

/**
 * Returns a probe's display name: "Port 1883" for a listener's probe, "History" for the history, the title of a rule,
 * and otherwise its real name. The probes are not renamed, because results, silences and metrics are stored under the
 * real name.
 *
 * @param {string} probe
 * @param {number} [most] characters of the name that are shown
 */
export function probeTitle(probe, most) {
  if (probe === 'forward history') return 'History'
  const [, scheme, host, port] = /^round trip by (tcp|tls|wss?):\/\/([^/]*):(\d+)(?:\/|$)/.exec(probe) ?? []
  if (!port) return name(ruleTitles.get(probe) ?? probe, most)
  return name(`Port ${port}${everywhere.includes(host) ? '' : ` on ${host}`}${transports[scheme]}`, most)
}

/** Gives the real name of a probe, if its title differs. @param {string} probe @param {string} lead */
export const realName = (probe, lead) =>
  probeTitle(probe) !== name(probe) && h('p.soft', `${lead} is named `, h('code.name', name(probe)), '.')

/** Whether the broker has made a probe for a listener or a forward. @param {string} probe */
export const isBuiltIn = (probe) => /^(round trip by|forward) /.test(probe)

/** Extracts the name of the watched device from the name of an "Alert me" probe. @param {string} probe */
export const watchedBy = (probe) => /^device (?:(?:client|zigbee|declared):)?(.+)$/s.exec(probe)?.[1]

/** Whether a probe was created by a device's "Alert me" button. @param {{ probe: string, kind: string }} it */
export const isBell = ({ probe, kind }) => watchedBy(probe) !== undefined && watchesDevices(kind)

/** Whether a probe is a rule on a value. @param {{ kind: string }} it */
export const isRule = ({ kind }) => kind === 'value'

/** @param {string} kind of a probe */
export const watchesDevices = (kind) => kind === 'online' || kind === 'silence'

/** Whether a probe only listens to devices, so that the duration of its runs means nothing. @param {string} kind */
export const onlyListens = (kind) => watchesDevices(kind) || isRule({ kind })
