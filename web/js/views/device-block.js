import { h } from '../dom.js'

/** @import { Content } from '../dom.js' */

/**
 * A section on the page of a device.
 *
 * @param {string} kind its class
 * @param {Content} title
 * @param {Content} aside what stands beside the title
 * @param {Content[]} content
 */
export const block = (kind, title, aside, ...content) =>
  h('section.block', { key: kind, class: kind }, h('header', h('h2', title), aside), content)
