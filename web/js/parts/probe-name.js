// Display names for the probes that the broker creates automatically.
import { name } from '../format.js'

/** @type {Record<string, string>} */
const transports = { tcp: '', tls: ', TLS', ws: ', WebSocket', wss: ', WebSocket with TLS' }
const everywhere = ['', '0.0.0.0', '[::]']

/**
 * Returns a probe's display name: "Port 1883" for a listener's probe, "History" for the history, and otherwise its
 * real name. The probes are not renamed, because results, silences and metrics are stored under the real name.
 *
 * @param {string} probe
 * @param {number} [most] characters of the name that are shown
 */
export function probeTitle(probe, most) {
  if (probe === 'forward history') return 'History'
  const [, scheme, host, port] = /^round trip by (tcp|tls|wss?):\/\/([^/]*):(\d+)(?:\/|$)/.exec(probe) ?? []
  if (!port) return name(probe, most)
  return name(`Port ${port}${everywhere.includes(host) ? '' : ` on ${host}`}${transports[scheme]}`, most)
}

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
