// What a new installation shows in its first minutes: charts, the bars of probes, stored messages and notifications.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { asker, click, looksRight, openView, showsAll, textOf, visit } from './browser.js'
import { connect } from './mqtt.js'
import { Program, freePort, until } from './program.js'

/** The data of the charts that match a selector. @param {import('puppeteer-core').Page} page @param {string} selector */
const dataOf = (page, selector) =>
  page.$$eval(selector, (all) => all.map((it) => JSON.parse(JSON.stringify(/** @type {any} */ (it).data))))

test('the chart of a new device', async (t) => {
  const program = await Program.start(undefined, ['--history-topics', '#'])
  const page = await visit(t, program)
  const kiln = await connect(program.mqtt, 'kiln')
  t.after(() => kiln.end())
  kiln.publish('kiln/air', '{"humidity":41}')
  for (let i = 0; i < 90; i++) {
    kiln.publish('kiln/heat', JSON.stringify({ temperature: 600 + Math.round(40 * Math.sin(i / 5)) }))
    await new Promise((done) => setTimeout(done, 50))
  }
  const { items } = await asker(page)('/devices?flat=true')
  await openView(page, 'device', `name=${encodeURIComponent(items[0].id)}`)
  const [heat, air] = await until('both charts have all values', async () => {
    const all = await dataOf(page, '.value m-lines')
    all.sort((a, b) => b.lines[0].points.length - a.lines[0].points.length)
    return all.length === 2 && all[0].lines[0].points.length === 90 ? all : undefined
  })
  assert.ok(heat.to - heat.from < 4 * 60_000, 'the axis is short')
  assert.equal(air.lines[0].until, undefined, 'a single value lasts until now')
  assert.match(await page.$eval('p.axis', (it) => it.textContent ?? ''), /\d:\d\d/, 'the axis has a time')
  await looksRight(page, 'chart-new-device')
})

test('the line of an outdated value ends at its last point', async (t) => {
  const program = await Program.start(undefined, ['--history-topics', '#'])
  const page = await visit(t, program)
  const freezer = await connect(program.mqtt, 'freezer')
  t.after(() => freezer.end())
  freezer.publish('freezer/state', '{"temperature":-18}')
  await openView(page, 'device', 'name=freezer')
  await showsAll(page, '-18')
  freezer.publish('freezer/state', '{"temperature":null}')
  await showsAll(page, '(outdated)')
  const [{ lines }] = await dataOf(page, '.value m-lines')
  assert.equal(lines[0].until, lines[0].points.at(-1).at)
})

test('the first results of probes', async (t) => {
  const hook = createServer((_, answer) => answer.end())
  const [port, closed] = [await freePort(), await freePort()]
  await once(hook.listen(port, '127.0.0.1'), 'listening')
  t.after(() => hook.close().closeAllConnections())
  const program = await Program.start(
    (mqtt) => `group_wait: 10ms
probes:
  - {name: shed, target: "mqtt://127.0.0.1:${closed}", interval: 1s}
  - {name: porch, target: "mqtt://127.0.0.1:${mqtt}", interval: 1s}
notify: [{name: pager, slack: {url: "http://127.0.0.1:${port}/"}}]`,
  )
  const page = await visit(t, program)

  await t.test('a notification is listed with its title', async () => {
    await openView(page, 'alerts')
    await showsAll(page, 'Firing: shed (', 'to pager')
    assert.doesNotMatch(await textOf(page), /1 message/)
    await looksRight(page, 'alerts-title')
  })

  await t.test('the list shows 20 minutes', async () => {
    await openView(page, 'probes')
    await page.waitForSelector('m-marks[aria-label^="porch in the last 20 minutes: 100"]')
    await showsAll(page, '20 min')
    const [{ slots }] = await dataOf(page, 'm-marks')
    assert.ok(slots.length <= 21)
    await looksRight(page, 'probes-new')
  })

  await t.test('so does the page of a probe, until a period is chosen', async () => {
    await openView(page, 'probe', 'probe=porch')
    /** @param {number} minutes */
    const shows = (minutes) =>
      until(`the charts show ${minutes} minutes`, async () => {
        const [{ steps, step }] = await dataOf(page, 'm-sheet')
        return Math.abs(steps * step - minutes * 60e3) <= step
      })
    await shows(20)
    await showsAll(page, '20 min')
    await looksRight(page, 'probe-new')
    await click(page, 'label', '24 h')
    await shows(24 * 60)
  })
})

test('a stored message in Sparkplug B', async (t) => {
  const program = await Program.start(undefined, ['--history-topics', '#'])
  const edge = await connect(program.mqtt, 'edge')
  // The birth gives the metric "t" the alias 1. The second one, which follows the data, gives it to "u".
  edge.publish('spBv1.0/mill/NBIRTH/edge', Buffer.from('12090a0174100120015002', 'hex'))
  edge.publish('spBv1.0/mill/NDATA/edge', Buffer.from('1205100150d601', 'hex'))
  edge.publish('spBv1.0/mill/NBIRTH/edge', Buffer.from('12090a0175100120015007', 'hex'))
  await edge.end()
  await program.stop() // afterwards only the history knows the topics
  await program.run()
  const page = await visit(t, program)
  await openView(page, 'topics', 'topic=spBv1.0/mill/NDATA/edge')
  await showsAll(page, 't: -42', 'lowest -42')
  await looksRight(page, 'history-sparkplug')
  await click(page, 'label', 'hex')
  await showsAll(page, '12 05 10 01 50 d6 01')
  await openView(page, 'topics', 'topic=spBv1.0/mill/NBIRTH/edge')
  await showsAll(page, 'u: 7')
})
