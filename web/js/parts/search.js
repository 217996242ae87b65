import { h } from '../dom.js'

/** @import { Params } from '../api.js' */
/** @import { Page } from '../view.js' */

const typing = 250 // ms without a key, before the filter is used

/**
 * A search field bound to a URL parameter. The URL is updated once the visitor pauses typing.
 *
 * @param {Page} page
 * @param {{ label: string, placeholder?: string, filter?: string, also?: Params, mono?: boolean }} field
 *   filter: the parameter in the address; also: other parameters that change with it, such as the page of a list
 */
export const searchField = (page, { label, placeholder = label, filter = 'match', also, mono }) =>
  h('input', {
    key: `search ${filter}`,
    type: 'search',
    class: mono ? 'mono' : '',
    ariaLabel: label,
    placeholder,
    maxLength: 200,
    value: page.at.get(filter) ?? '',
    input(/** @type {Event} */ event) {
      const { value } = /** @type {HTMLInputElement} */ (event.target)
      clearTimeout(page.memory.typing)
      page.memory.typing = setTimeout(() => page.choose({ ...also, [filter]: value.trim() }), typing)
    },
  })
