// What people call the probes that the broker makes for itself.
import { name } from '../format.js'

/** @type {Record<string, string>} */
const transports = { tcp: '', tls: ', TLS', ws: ', WebSocket', wss: ', WebSocket with TLS' }
const everywhere = ['', '0.0.0.0', '[::]']

/**
 * "Port 1883" for the probe of a listener, "History" for the history, and otherwise the name. The name itself stays, since
 * results, silences and metrics are stored under it.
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

/** The device that the name of a bell stands for. @param {string} probe */
export function watchedBy(probe) {
  const [, type = 'user', device] = /^device (?:(client|zigbee):)?(.+)$/s.exec(probe) ?? []
  return device ? { id: `${type}:${device}`, name: device } : undefined
}

/** Whether "Alert me" has stored a probe. @param {{ probe: string, kind: string }} it */
export const isBell = ({ probe, kind }) => watchedBy(probe) !== undefined && watchesDevices(kind)

/** @param {string} kind of a probe */
export const watchesDevices = (kind) => kind === 'online' || kind === 'silence'
