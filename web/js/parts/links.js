import { h } from '../dom.js'
import { name, shortName } from '../format.js'
import { fitted } from './fitted.js'
import { probeTitle, watchedBy } from './probe-name.js'

/** @import { Page } from '../view.js' */

/** @param {Page} page @param {string} probe @param {number} [most] characters of the name that are shown */
export const probeLink = (page, probe, most = 256) =>
  h('a.name', { href: page.link('probe', { probe }) }, shortName(probeTitle(probe), most))

/** A link to a probe that stays on one line. @param {Page} page @param {string} probe */
export const fittedProbeLink = (page, probe) =>
  h('a.name', { href: page.link('probe', { probe }) }, fitted(probeTitle(probe)))

/** The first breadcrumb above a probe. @param {Page} page @returns {[string, string]} */
export const toProbes = (page) =>
  page.has('broker') ? ['Probes', page.link('probes')] : ['Now', page.link('now')]

/** @param {Page} page @param {string} id of a device, as the API has it */
export const deviceAddress = (page, id) => page.link('device', { name: id })

/**
 * A device's display name. Up to 256 characters are kept, because names often differ only at the end.
 *
 * @param {{ name: string }} it
 */
export const deviceName = (it) => name(it.name, 256)

/** @param {Page} page @param {{ id: string, name: string }} it */
export const deviceLink = (page, it) => h('a.name', { href: deviceAddress(page, it.id) }, deviceName(it))

/**
 * Leads to the device that a watch is about. Without `device_id` it leads to the watch, whose view finds the device.
 *
 * @param {Page} page
 * @param {{ probe: string, device_id?: string }} it
 */
export function watchLink(page, { probe, device_id: id }) {
  if (id) return deviceLink(page, { id, name: id.slice(id.indexOf(':') + 1) })
  return h('a.name', { href: page.link('probe', { probe }) }, name(watchedBy(probe) ?? probe, 256))
}

/** Leads to the device that has this client ID. @param {Page} page @param {string} id */
export const clientLink = (page, id, text = id) => deviceLink(page, { id: `client:${id}`, name: text })
