// The application shell: it shows the view that the URL names, and keeps the view's data current.
import { address, explain, now, problem, send, token } from './api.js'
import { concernQueries, concerns, countOf } from './concerns.js'
import { destinations, leadsToLocations, viewAt } from './destinations.js'
import { draw, h } from './dom.js'
import { age, asSentence, clock } from './format.js'
import { connect } from './live.js'
import { deleteDatabases, endLogins, isSession, useLink, useToken } from './logins.js'
import { withCode } from './parts/code.js'
import { button, linkButton, onSubmit } from './parts/controls.js'
import { dialog } from './parts/dialog.js'
import { formInUse, showAtField } from './parts/field-error.js'
import { logo } from './parts/logo.js'
import { mark } from './parts/state.js'
import { theme } from './parts/theme.js'
import { abandonSecrets, dropNeedless, passwordPaths, reminder, unsavedSecrets } from './parts/unsaved.js'
import { rail, tabs } from './rail.js'

/** @import { Answer, Problem, Query } from './api.js' */
/** @import { Event } from './feed.js' */
/** @import { Page, View } from './view.js' */

const roles = ['open', 'read', 'operate', 'admin']
/**
 * The maximum length of a watched path. A device name can have 64 KB, which would make the server refuse the whole
 * stream.
 */
const longestPath = 2000
const agentsPath = '/monitor/agents'

/** @type {Answer<'/session'> | undefined} */
let visitor
/**
 * The current view, its queries, and their last answers. After a filter changes, the last answers stay visible until
 * new ones arrive.
 *
 * @type {{ name: string, view: View, queries: Record<string, Query<any>>, last: Record<string, any> } | undefined}
 */
let shown
/** @type {Map<string, Event>} */
const answers = new Map()
/** @type {Record<string, any>} */
let memory = {}
let at = new URLSearchParams()
/** @type {Date | undefined} */
let lostAt
/** @type {{ text: string, bad: boolean, timer: number } | undefined} */
let notice
const refusedKey = 'myelin-refused'
/** Why the last login failed or ended. */
let refused = sessionStorage.getItem(refusedKey) ?? ''
sessionStorage.removeItem(refusedKey)
/** Whether this tab has shown anything that needs a login. */
let wasLoggedIn = false

const watch = connect((message) => {
  if ('lost' in message) {
    lostAt = message.lost ? now(message.heard) : undefined
    if (!message.lost) open() // a view that did not load
  } else {
    answers.set(message.answer.path, message.answer)
    if (message.answer.status === 401) return checkLogin()
    if (message.answer.status === 200 && dropNeedless(message.answer.path, message.answer.body)) follow()
  }
  schedule()
})

/** Whether a redraw is already scheduled, so that simultaneous changes cause only one. */
let waiting = false
function schedule() {
  if (waiting) return
  waiting = true
  // A hidden tab draws nothing until it is looked at.
  requestAnimationFrame(() => {
    waiting = false
    render()
  })
}

async function open() {
  const [path, query] = location.hash.replace(/^#\/?/, '').split('?')
  const wanted = viewAt(path)
  if (path && path !== wanted) history.replaceState(null, '', `#/${wanted}${query ? `?${query}` : ''}`)
  const same = shown?.name === wanted
  const first = !shown
  if (!same) {
    const hash = location.hash
    const module = await import(`./views/${wanted}.js`).catch(() => undefined)
    if (!module) return say('Myelin is not responding. The view will open when it is back.', true)
    const sheets = module.default.style === true ? [wanted] : (module.default.style ?? [])
    const styled = await Promise.all(sheets.map(style))
    if (hash !== location.hash) return // another view was chosen meanwhile
    if (styled.includes(false))
      say('The stylesheet for this view failed to load. Reload the page to try again.', true)
    memory = {}
    shown = { name: wanted, view: module.default, queries: {}, last: {} }
  }
  at = new URLSearchParams(query) // the previous view keeps its own parameters while this one loads
  follow()
  render()
  if (!same && !first) {
    document.getElementById('main')?.focus({ preventScroll: true })
    scrollTo(0, 0)
  }
}

/** Subscribes to the API paths that the current view and the navigation need, and drops all other answers. */
function follow(retry = false) {
  if (!shown || !visitor || visitor.role === 'open') return watch([])
  shown.queries = shown.view.needs(at, memory)
  for (const name of Object.keys(shown.last)) if (!(name in shown.queries)) delete shown.last[name]
  const paths = new Set(Object.values(shown.queries).map((query) => query.path))
  for (const { path } of Object.values(concernQueries)) paths.add(path)
  for (const path of passwordPaths()) paths.add(path)
  if (leadsToLocations(visitor, shown.name)) paths.add(agentsPath)
  for (const path of answers.keys()) if (!paths.has(path)) answers.delete(path)
  for (const path of paths) if (path.length > longestPath) answers.set(path, tooLong(path))
  watch(
    [...paths].filter((path) => path.length <= longestPath),
    retry,
  )
}

/** @param {string} path @returns {Event} */
const tooLong = (path) => ({
  path,
  status: 414,
  body: problem(414, 'The name is too long for the web UI.', 'Use myelin ctl instead.'),
})

/** @type {Map<string, Promise<boolean>>} */
const styles = new Map()
/** Loads a stylesheet once. The result is false if that fails; the next view that needs it tries again. @param {string} name */
function style(name) {
  let loaded = styles.get(name)
  if (!loaded) {
    const link = document.createElement('link')
    link.rel = 'stylesheet'
    link.href = `css/${name}.css`
    loaded = new Promise((resolve) => {
      link.addEventListener('load', () => resolve(true))
      link.addEventListener('error', () => {
        link.remove()
        styles.delete(name)
        resolve(false)
      })
    })
    styles.set(name, loaded)
    document.head.append(link)
  }
  return loaded
}

function render() {
  if (!visitor) return draw(document.body, h('main', waitingFor('Loading…')))
  if (visitor.role === 'open') {
    document.title = 'Log in · Myelin'
    return draw(document.body, h('main.login', { key: 'login' }, logIn(visitor)))
  }
  if (!shown) return
  const problems = countConcerns()
  document.title = `${problems ? `(${problems}) ` : ''}${shown.view.title} · Myelin`
  if (lostAt) document.title = `No contact · ${document.title}`
  const entries = destinations({ ...visitor, agents: hasAgents() }, shown.name)
  const view = content(shown)
  draw(
    document.body,
    rail(entries, problems, foot(visitor)),
    h(
      'main',
      { key: `view-${shown.name}`, id: 'main', tabIndex: -1, class: shown.name },
      lostAt && lost(lostAt),
      reminder(page()),
      tabs(entries, shown.name),
      h('div.view', { key: 'view', class: lostAt ? 'old' : '' }, view),
    ),
  )
  showNotice()
}

function hasAgents() {
  /** @type {Answer<'/monitor/agents'>['items']} */
  const locations = answers.get(agentsPath)?.body?.items ?? []
  return locations.some((it) => it.state !== 'here')
}

/** Returns how many devices and other things need attention. */
function countConcerns() {
  const known = Object.entries(concernQueries).filter(([, { path }]) => answers.get(path)?.status === 200)
  const bodies = known.map(([name, { path }]) => [name, answers.get(path)?.body])
  return countOf(concerns(Object.fromEntries(bodies), now()).pressing)
}

const notices = Object.assign(document.createElement('div'), { className: 'notices', role: 'status' })

/**
 * Draws the notice. It goes inside an open dialog, because everything outside is dimmed and hidden from screen
 * readers.
 */
function showNotice() {
  const place = document.querySelector('dialog[open]') ?? document.body
  if (notices.parentElement !== place) place.append(notices)
  draw(notices, notice && h('p', { class: notice.bad ? 'bad' : '' }, withCode(notice.text)))
}

/** @param {NonNullable<typeof shown>} it */
function content({ view, queries, last }) {
  /** @type {Record<string, any>} */
  const data = {}
  for (const [name, query] of Object.entries(queries)) {
    const answer = answers.get(query.path)
    if (answer?.status === 200) data[name] = last[name] = answer.body
    else if (!answer && name in last) data[name] = last[name]
    else if (!answer && query.later) continue
    else if (!answer) return waitingFor('Loading…')
    else if (!query.optional && !query.harmless?.includes(answer.status)) return failed(answer.body)
  }
  return view.draw(data, page())
}

function page() {
  const own = shown
  /** @type {Page} */
  const it = {
    at,
    now: now(),
    memory,
    link: (view, params = {}) => `#${address(`/${view}`, params)}`,
    choose(params) {
      if (own !== shown) return // a timer or an answer came after another view was opened
      const changed = { ...Object.fromEntries(at), ...params }
      history.replaceState(null, '', `#${address(`/${shown?.name}`, changed)}`)
      open()
    },
    has: (what) => Boolean(visitor?.[what]),
    may: (role) => roles.indexOf(visitor?.role ?? 'open') >= roles.indexOf(role),
    draw() {
      follow()
      schedule()
    },
    remember(values) {
      Object.assign(it.memory, values)
      it.draw()
    },
    async act(method, path, body, grows, signal) {
      const form = formInUse()
      try {
        return (await send(method, path, body, grows, signal)) ?? {}
      } catch (error) {
        if (signal?.aborted) return undefined
        report(/** @type {Problem} */ (error), form)
        return undefined
      }
    },
    report,
    say,
  }
  return it
}

/** Shows a problem under its field if the form has it, and otherwise as a notice. @param {Problem} wrong */
function report(wrong, form = formInUse()) {
  if (!showAtField(form, wrong)) say(explain(wrong), true)
}

/** @param {string} text */
function say(text, bad = false) {
  clearTimeout(notice?.timer)
  const timer = setTimeout(() => {
    notice = undefined
    schedule()
  }, 6000)
  notice = { text, bad, timer: Number(timer) }
  schedule()
}

/** The footer of the navigation rail. @param {Answer<'/session'>} who */
const foot = (who) => [
  who.status_page && h('a', { href: 'status' }, 'Status page'),
  !who.broker && who.role === 'admin' && h('a', { href: '#/settings' }, 'Another browser'),
  theme(schedule),
  who.version && h('p', who.version),
  token.get() && linkButton('Log out', askToLogOut),
]

/** @param {string} text */
const waitingFor = (text) => h('div.waiting', { role: 'status' }, logo(), h('p', text))

/** @param {Problem} wrong */
const failed = ({ detail, hint }) => [
  h('header.head', h('h1', 'This view cannot be displayed.')),
  h(
    'p.reason',
    { role: 'alert' },
    h('b', withCode(asSentence(detail))),
    hint && withCode(` ${asSentence(hint)}`),
  ),
]

/** @param {Date} since */
const lost = (since) =>
  h(
    'div.lost',
    { role: 'alert', key: 'lost' },
    mark('silent'),
    h(
      'p',
      h('b', `No contact with Myelin for ${age(since, now())}.`),
      ` Showing data from ${clock(since, true)}.`,
      ' If you log in through a proxy, reload the page.',
    ),
    button('Retry now', () => follow(true)),
  )

/** @param {Answer<'/session'>} who */
const logIn = (who) =>
  h(
    'form',
    { submit: onSubmit(logInWith) },
    logo(),
    h('h1', who.healthy ? 'Myelin is healthy.' : 'Myelin is unhealthy.'),
    h('p.soft', 'Log in to see more.'),
    h('input', { hidden: true, autocomplete: 'username', value: 'myelin' }), // password managers ask for one
    h('label', { htmlFor: 'token' }, 'Token'),
    h('input', {
      id: 'token',
      name: 'token',
      type: 'password',
      required: true,
      autocomplete: 'current-password',
      ariaInvalid: refused ? 'true' : undefined,
      'aria-describedby': 'help',
    }),
    refused && h('p.fail', { role: 'alert' }, withCode(refused)),
    h('button.main', 'Log in'),
    h(
      'div',
      { id: 'help' },
      h('p.soft', 'To get a login link, run this on the broker’s host:'),
      h('pre', 'myelin ctl open'),
    ),
  )

/** @param {FormData} form */
async function logInWith(form) {
  const text = String(form.get('token')).trim()
  if (/^[!-~]+$/.test(text)) useToken(text)
  else refused = 'This is not a token: it has a space, an invisible character or a letter that is not Latin.'
  await meet()
}

function askToLogOut() {
  if (unsavedSecrets().length === 0) return logOut()
  dialog({
    title: 'Log out?',
    action: 'Log out',
    danger: true,
    content: () => h('p.name', `You will lose ${unsavedSecrets().join(' and ')}, which you have not saved.`),
    run: logOut,
  })
}

async function logOut() {
  hideAll()
  history.replaceState(null, '', '#/now')
  const [failure] = await Promise.all([endLogins(), deleteDatabases()])
  refused = failure ? `Logged out in this browser only: ${failure}` : ''
  await meet()
}

/** Shows nothing and asks for nothing until meet has learned who the visitor is. */
function hideAll() {
  visitor = undefined
  answers.clear()
  for (const it of document.querySelectorAll('dialog')) it.close()
  follow()
  render()
}

/** Asks the server whether the login has ended. */
function checkLogin() {
  if (!visitor) return
  hideAll()
  meet()
}

/** Fetches the visitor's session, retrying until the server answers, and then opens the view. */
async function meet() {
  /** @type {Answer<'/session'>} */
  let who
  try {
    who = await send('GET', '/session')
  } catch (error) {
    const { status, detail } = /** @type {Problem} */ (error)
    if (status !== 401) {
      draw(document.body, h('main', waitingFor(`${refused} ${detail} Retrying.`)))
      await new Promise((resolve) => setTimeout(resolve, 2000))
      return meet()
    }
    if (token.get())
      refused = isSession(token.get())
        ? 'Your session has ended. Log in again.'
        : 'Unknown token. It may have been removed.'
    await Promise.all([endLogins(), deleteDatabases()])
    who = await send('GET', '/session').catch(() => ({
      role: 'open',
      healthy: false,
      broker: false,
      monitor: false,
    }))
  }
  if (who.role === 'open' && wasLoggedIn) return startAfresh()
  visitor = who
  if (who.role !== 'open') {
    wasLoggedIn = true
    refused = ''
  }
  await open()
}

/** Reloads the tab. That ends each stream and empties each module, so that nothing is left for the next visitor. */
function startAfresh() {
  if (refused) sessionStorage.setItem(refusedKey, refused)
  abandonSecrets()
  location.reload()
}

/** Logs in with the code in the address, if there is one. */
async function useCode() {
  if (!location.hash.startsWith('#code=')) return
  const link = location.href
  history.replaceState(null, '', '#/now') // the code must not stay in the history
  try {
    await useLink(link)
  } catch (error) {
    refused = /** @type {Problem} */ (error).detail ?? ''
  }
}

addEventListener('storage', () => {
  if (wasLoggedIn && !token.get()) checkLogin() // another tab has logged out
})
addEventListener('hashchange', async () => {
  if (location.hash.startsWith('#code=')) {
    await useCode()
    return meet()
  }
  if (shown) shown.last = {} // it may be about something else now
  open()
})
document.addEventListener('close', schedule, true) // of a dialog
setInterval(schedule, 10_000)
render()
await useCode()
meet()
