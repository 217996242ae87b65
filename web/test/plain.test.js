// A device without TLS: an administrator lets it in from where its refusal is shown, and takes that back.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  asker,
  click,
  looksRight,
  more,
  newPage,
  notified,
  openView,
  showsAll,
  textOf,
  visit,
} from './browser.js'
import { connect } from './mqtt.js'
import { Program, until } from './program.js'

/** @param {string} user */
const offer = (user) => `Allow ${user} without TLS…`

test('a user that is refused without TLS', async (t) => {
  const program = await Program.init('tcp')
  const page = await visit(t, program)
  const ask = asker(page)
  /** @param {string} user */
  const record = async (user) => (await ask(`/access/users?name=${encodeURIComponent(user)}`)).items[0]
  /** @param {string} user @param {object} [fields] */
  async function refused(user, fields) {
    const { password } = await ask('/access/users', 'POST', { user, kind: 'app', plain: true, ...fields })
    const login = () => connect(program.mqtt, `${user}-1`, { user, password })
    await (await login()).end() // only administrators see a user that has never connected
    await ask(`/access/users/${encodeURIComponent(user)}`, 'POST', { plain: false })
    for (let i = 0; i < 3; i++) await assert.rejects(login, /refused/)
    return login
  }
  async function confirm() {
    await click(page, 'dialog button', 'Allow without TLS')
    await page.waitForSelector('dialog', { hidden: true })
  }
  const login = await refused('plug', { client_id: 'plug-1', attribute: ['site=oslo'], method: ['jwt'] })
  const before = await record('plug')

  await t.test('a dismissed refusal is not called a problem of the broker', async () => {
    await click(page, 'button', 'Dismiss')
    await showsAll(page, 'is healthy. Devices or other clients have 1 minor or dismissed problem.')
  })
  await page.evaluate(() => localStorage.removeItem('myelin-dismissed'))

  await t.test('an operator sees who can allow it', async (t) => {
    const token = (await program.ctl('token', 'add', 'operator', '--role', 'operate')).split('\n')[0]
    const context = await page.browser().createBrowserContext()
    t.after(() => context.close())
    const other = await newPage(context)
    await other.goto(page.url()).catch(async () => {
      await other.locator('#details-button').click()
      await other.locator('#proceed-link').click()
    })
    await other.locator('#token').fill(token)
    await other.keyboard.press('Enter')
    await showsAll(other, 'plug cannot connect', 'An administrator can allow')
    await openView(other, 'device', 'name=plug')
    await showsAll(other, 'It cannot connect', 'An administrator can allow')
    assert.ok(!(await textOf(other)).includes(offer('plug')))
  })

  await t.test('Now lets it in after a warning, and More takes that back', async () => {
    await page.reload()
    await showsAll(page, offer('plug'))
    await looksRight(page, 'plain-now')
    await click(page, 'button', offer('plug'))
    await showsAll(page, 'Allow plug to connect without TLS?', 'can read this user’s password')
    await looksRight(page, 'plain-dialog')
    assert.deepEqual(await record('plug'), before)
    await confirm()
    assert.deepEqual({ ...(await record('plug')), version: 0 }, { ...before, plain: true, version: 0 })
    const { socket } = await login()
    await openView(page, 'device', 'name=plug')
    await showsAll(page, 'also without TLS')
    await more(page, 'Require TLS…')
    await click(page, 'dialog button', 'Require TLS')
    await until('it is disconnected', async () => socket.closed)
    await assert.rejects(login, /refused/)
    assert.deepEqual({ ...(await record('plug')), version: 0 }, { ...before, version: 0 })
  })

  await t.test('Now names the watched device, and offers the same', async () => {
    await program.ctl('device', 'watch', 'plug', '--silent', '1s')
    await openView(page, 'now')
    await showsAll(page, 'It cannot connect.', offer('plug'))
  })

  await t.test('for several devices, Now refers to their pages', async () => {
    await refused('fan')
    const login = await refused('lamp?#1')
    await showsAll(page, 'on each device’s page')
    await looksRight(page, 'plain-several')
    await openView(page, 'device', `name=${encodeURIComponent('lamp?#1')}`)
    await showsAll(page, offer('lamp?#1'))
    await looksRight(page, 'plain-device')
    await click(page, '.caution button', offer('lamp?#1'))
    await confirm()
    await (await login()).end()
  })

  await t.test('clients that share a user and are no devices', async () => {
    const { password } = await ask('/access/users', 'POST', { user: 'shared', kind: 'app', plain: true })
    for (const id of ['a', 'b']) await connect(program.mqtt, id, { user: 'shared', password, keep: 3600 })
    await program.ctl('user', 'set', 'shared', '--plain=false')
    for (const id of ['c', 'd', 'c', 'd', 'c', 'd'])
      await assert.rejects(connect(program.mqtt, id, { user: 'shared', password }), /refused/)
    await openView(page, 'now')
    await showsAll(page, offer('shared'))
    await looksRight(page, 'plain-shared')
    await openView(page, 'device', 'id=c')
    await showsAll(page, 'Offline, no session', offer('shared'))
  })

  await t.test('the page that adds a device offers it', async () => {
    await openView(page, 'add')
    await click(page, '[name=kind]')
    await page.locator('[name=user]').fill('heater')
    await page.keyboard.press('Enter')
    await showsAll(page, 'Not connected yet.')
    const { password } = await ask('/access/users/heater/password', 'POST', {})
    await assert.rejects(connect(program.mqtt, 'heater', { user: 'heater', password }), /refused/)
    await showsAll(page, offer('heater'))
    await looksRight(page, 'plain-add')
    await click(page, '.arrival button', offer('heater'))
    await confirm()
    assert.ok((await record('heater')).plain)
  })
})

test('TLS is not promised where the broker does not require it', async (t) => {
  const page = await visit(t, await Program.init('tcp', ['--identity-plain', 'any']))
  await asker(page)('/access/users', 'POST', { user: 'plug', plain: true })
  await openView(page, 'device', 'name=plug')
  await more(page, 'Require TLS…')
  await notified(page, 'set identity.plain to marked')
})
