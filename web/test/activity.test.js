// The activity on the page of a device: its denials, refusals and bytes, also at an earlier time.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { click, enterTime, looksRight, openView, showsAll, textOf, visit } from './browser.js'
import { connect } from './mqtt.js'
import { Program, until } from './program.js'

/** @import { Page } from 'puppeteer-core' */

/** Enters a time that lies some minutes back. @param {Page} page @param {number} minutes */
const goBack = (page, minutes) =>
  enterTime(
    page,
    'at',
    new Date(Date.now() - (minutes + new Date().getTimezoneOffset()) * 60_000).toISOString().slice(0, 16),
  )

test('the activity of a device has its problems, and goes back to a time', async (t) => {
  const program = await Program.init('tcp')
  const page = await visit(t, program)
  const added = await program.ctl('user', 'add', 'freezer', '--kind', 'other', '--plain', '--json')
  const { password } = JSON.parse(added)
  await assert.rejects(connect(program.mqtt, 'freezer', { user: 'freezer', password: 'wrong' }))
  const freezer = await connect(program.mqtt, 'freezer', { user: 'freezer', password })
  freezer.publish('devices/freezer/state', '-18')
  for (let i = 0; i < 5; i++) freezer.publish('cold/lyon/<b>freezer', '-17')
  await freezer.end()

  const denied = '5 messages denied: cold/lyon/<b>freezer'
  await openView(page, 'device', 'name=freezer')
  await showsAll(page, denied, 'Payloads: 18 B sent, 0 B received.', 'Wrong user name or password')
  await looksRight(page, 'device-activity')

  await click(page, '.activity label', 'Problems')
  await until('only problems are listed', async () => !(await textOf(page)).includes('Payloads:'))
  await showsAll(page, denied)
  await goBack(page, 60)
  await showsAll(page, 'No activity up to that time.')
  await goBack(page, 0)
  await showsAll(page, denied)

  await openView(page, 'device', 'name=freezer&topic=devices/freezer/state')
  await showsAll(page, 'The broker accepted the client’s last message.')
})
