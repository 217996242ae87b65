// Adds a device in Chromium, and manages users, roles and tokens.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { asker, click, looksRight, more, notified, openView, showsAll, visit } from './browser.js'
import { connect } from './mqtt.js'
import { Program, until } from './program.js'

test('stored users', async (t) => {
  const program = await Program.start(undefined, ['--identity-enabled'])
  const page = await visit(t, program)
  const ask = asker(page)
  /** @param {string} password */
  const lamp = (password) => connect(program.mqtt, 'lamp', { user: 'lamp', password })
  const shownSecret = async () =>
    String(
      await page
        .locator('.secret pre')
        .map((it) => it.textContent)
        .wait(),
    )
  const shownPassword = async () => String((await shownSecret()).match(/MqttPassword (\w+)/)?.[1])
  /** Presses a button of the dialog, and waits until that has closed. @param {string} label */
  async function confirm(label) {
    await click(page, 'dialog button', label)
    await page.waitForSelector('dialog', { hidden: true })
  }
  /** @param {string} name @param {string} text */
  const fill = (name, text) => page.locator(`[name=${name}]`).fill(text)
  let password = ''

  await t.test('a device is added, and the page says why it does not connect', async () => {
    await openView(page, 'devices')
    await click(page, 'button', 'Add a device')
    await click(page, 'label', 'Tasmota')
    await fill('user', 'no lamp')
    await click(page, '[name=plain]')
    await click(page, 'button', 'Add')
    await page.waitForSelector('label:has([name=user]) .field-error')
    await fill('user', 'lamp')
    await looksRight(page, 'add')
    await click(page, 'button', 'Add')
    password = await shownPassword()
    await showsAll(page, 'Not connected yet.', `Port ${program.mqtt} without TLS`, `Password ${password}`)
    await showsAll(page, 'User lamp', 'May publish tele/lamp/#')
    await page
      .browserContext()
      .overridePermissions(new URL(page.url()).origin, ['clipboard-read', 'clipboard-sanitized-write'])
    await click(page, '.secret button', 'Copy')
    await notified(page, 'Copied.')
    assert.equal(await page.evaluate(() => navigator.clipboard.readText()), await shownSecret())

    await assert.rejects(connect(program.mqtt, 'plug', { user: 'lmap', password }))
    await showsAll(page, 'Is this the device? A client with username lmap was refused')
    await assert.rejects(lamp('wrong'))
    await showsAll(page, 'Connection refused', 'wrong user name or password')
  })

  await t.test('it connects, and a denied topic is allowed', async (t) => {
    const device = await lamp(password)
    t.after(() => device.end())
    device.publish('hall/<b>light', 'on', true)
    await showsAll(page, 'Online for', 'hall/<b>light to publish')
    await looksRight(page, 'added')
    await click(page, 'button', 'Allow…')
    await showsAll(page, 'Only what was denied hall/<b>light')
    assert.equal(
      (await ask('/access/denied?user=lamp')).items.length,
      1,
      'nothing is saved before the confirmation',
    )
    await looksRight(page, 'allow')
    await confirm('Allow')
    await page.waitForFunction(() => !document.body.innerText.includes('Denied:'))
    device.publish('hall/<b>light', 'on', true)
    await until('the message is retained', async () => (await ask('/retained?filter=hall/%23')).items.length)
  })

  await t.test('a role is added, edited and given to the user', async () => {
    await openView(page, 'access')
    await click(page, 'button', 'Add a role…')
    await fill('role', 'sensor')
    await fill('rules', '[{allow: publish, topics: ["sites/%{site}/#"], qos: 1}]')
    await confirm('Save')
    await showsAll(page, 'sites/%{site}/#')
    await looksRight(page, 'roles')
    const rules = async () =>
      (await ask('/access/roles')).items.find((/** @type {any} */ it) => it.name === 'sensor').rules
    const before = await rules()
    await click(page, 'tr:has(a[href$=sensor]) button', 'Edit…')
    await confirm('Save')
    assert.equal(await rules(), before, 'the text in the editor means the same rules')

    await openView(page, 'devices')
    await click(page, 'a', 'lamp')
    await more(page, 'Roles…')
    await fill('roles', 'sensor, tasmota')
    await fill('attributes', 'site=oslo\nfloor=2')
    await confirm('Save')
    await showsAll(page, 'Roles sensor, tasmota', 'floor=2, site=oslo')
    await more(page, 'Roles…')
    await fill('attributes', 'site=oslo')
    await confirm('Save')
    await showsAll(page, 'Attributes site=oslo')
    assert.ok((await ask('/access/explain?action=publish&user=lamp&topic=sites/oslo/a')).allowed)
  })

  await t.test('the user gets a new password, and is disabled, enabled and removed', async () => {
    await more(page, 'New password…')
    await click(page, '[name=revoke]')
    await confirm('Create password')
    await assert.rejects(lamp(password))
    password = await shownPassword()
    const closed = once((await lamp(password)).socket, 'close')
    await looksRight(page, 'user')
    await more(page, 'Disable…')
    await confirm('Disable')
    await closed
    await more(page, 'Enable')
    await notified(page, 'lamp may connect again.')
    await (await lamp(password)).end()
    await more(page, 'Remove…')
    await confirm('Remove')
    await showsAll(page, 'No device has connected yet.')

    await openView(page, 'access')
    await click(page, 'tr:has(a[href$=sensor]) button', 'Remove…')
    await confirm('Remove')
    await page.waitForSelector('a[href$=sensor]', { hidden: true })
  })

  await t.test('a token works until it is removed', async () => {
    await openView(page, 'tokens')
    await fill('name', 'grafana')
    await click(page, 'button', 'Add a token')
    const headers = { authorization: `Bearer ${await shownSecret()}` }
    const status = async () =>
      (await fetch(`http://127.0.0.1:${program.http}/api/v1/clients`, { headers })).status
    assert.equal(await status(), 200)
    await showsAll(page, 'grafana read')
    await looksRight(page, 'tokens')
    await click(page, 'button', 'Remove…')
    await confirm('Remove')
    assert.equal(await status(), 401)
  })

  await t.test('the audit trail has all of it', async () => {
    await openView(page, 'audit')
    await showsAll(page, 'token grafana removed', 'user lamp changed', 'role sensor added', 'user lamp added')
    await looksRight(page, 'audit')
  })
})
