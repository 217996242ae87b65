import { get, ifAvailable } from '../api.js'
import { h } from '../dom.js'
import { count, name } from '../format.js'
import { unavailable } from '../parts/access.js'
import { button, onSubmit } from '../parts/controls.js'
import { tabHead } from '../parts/head.js'
import { searchField } from '../parts/search.js'
import { state } from '../parts/state.js'
import { table, tableRow } from '../parts/table.js'
import { view } from '../view.js'

/** @import { Answer } from '../api.js' */
/** @import { Page } from '../view.js' */
/** @typedef {Answer<'/access/users'>['items'][number]} User */

const perPage = 100

export default view({
  title: 'Users',
  style: ['access'],
  needs: (at) => ({
    users: ifAvailable(get('/access/users', { match: at.get('match'), limit: perPage })),
    kinds: ifAvailable(get('/access/kinds')),
  }),
  draw: ({ users, kinds }, page) => [
    page.may('admin') &&
      tabHead('', {
        actions: button('Add a device', () => (location.hash = page.link('add')), { class: 'main' }),
      }),
    users &&
      (users.items.length || page.at.get('match')
        ? list(users, page)
        : kinds &&
          h(
            'p.empty',
            'There are no users yet. ',
            h('a', { href: page.link('add') }, 'Add a device'),
            ' to create the first one.',
          )),
    !kinds && unavailable(page),
  ],
})

/** @param {Answer<'/access/users'>} users @param {Page} page */
const list = (users, page) => [
  h(
    'form.search',
    { role: 'search', submit: onSubmit() },
    searchField(page, { label: 'Search users', placeholder: 'Name or role' }),
  ),
  users.items.length
    ? table('stacked', ['User', 'Roles', 'State'], users.items, (user) =>
        tableRow(
          { key: user.name },
          h('a.name', { href: page.link('user', { name: user.name }) }, h('b', name(user.name, 64))),
          h('td.name', name(user.roles?.join(', ') ?? '', 200)),
          h('td.soft', userState(user)),
        ),
      )
    : h('p.empty', 'No user has such a name or role.'),
  users.next && h('p.soft.after', `These are the first ${count(perPage)}. Search for others.`),
]

/** @param {User} it */
export function userState(it) {
  if (!it.stored) return it.password ? 'from a file' : 'from a file, without a password'
  if (it.disabled) return state('maintenance', 'disabled')
  return it.plain ? 'enabled, also without TLS' : 'enabled'
}
