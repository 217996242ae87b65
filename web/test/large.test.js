// Lists with more than a thousand entries are whole.
import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { asker, click, looksRight, openView, showsAll, textOf, visit } from './browser.js'
import { connect } from './mqtt.js'
import { freePort, Program, until } from './program.js'

/** @param {number} n */
const padded = (n) => String(n).padStart(4, '0')

test('the tree of topics', async (t) => {
  const program = await Program.start(undefined, ['--history-topics', '#', '--history-except', 'camera/#'])
  const client = await connect(program.mqtt, 'gateway')
  for (let i = 0; i < 1500; i++) client.publish(`meters/${padded(i)}`, '1', i % 3 === 0)
  client.publish('zone/pump', 'on')
  for (const topic of ['camera/door', 'shed/lamp', 'shed/fan']) client.publish(topic, 'on', true)
  await client.end()
  await until('the history has them', async () =>
    (await program.ctl('message', 'list', 'zone/pump')).includes('on'),
  )
  await program.stop() // afterwards only the history knows the topics that are not retained
  await program.run()
  const page = await visit(t, program)

  await t.test('has the quiet branches, and counts each topic once', async () => {
    await openView(page, 'topics')
    await showsAll(page, '1,504 topics', 'meters 1,500 topics', 'zone 1 topic')
    await click(page, '.row.soft .label', 'zone')
    await showsAll(page, 'pump in the history')
  })

  await t.test('leads to the last topic of a long level', async () => {
    await click(page, '.row .label', 'meters')
    for (const last of ['0099', '0399', '0699']) {
      await showsAll(page, last)
      await click(page, 'button', 'Show more')
    }
    await showsAll(page, '0999')
    await click(page, 'button', 'Show the next 1,000')
    await showsAll(page, '1000', '1499')
    assert.equal((await textOf(page)).match(/\b1\d{3}\b/g)?.length, 500)
    await click(page, 'button', 'Back to the first')
    await showsAll(page, '0000')
    await click(page, '.row .label', 'meters')
  })

  await t.test('says that the history leaves a topic out', async () => {
    await openView(page, 'topics', 'topic=camera/door')
    await showsAll(page, 'The history does not record this topic.')
    assert.doesNotMatch(await textOf(page), /0 messages/)
  })

  await t.test('greys out a subtree that was deleted', async () => {
    await click(page, '.row .label', 'shed')
    await click(page, 'button', 'Delete with subtopics…')
    await click(page, 'dialog button', 'Delete')
    await showsAll(page, 'lamp no longer retained', 'fan no longer retained')
    await click(page, '.row .label', 'door')
    await page.waitForSelector('.row.soft.open ::-p-text(shed)')
    await showsAll(page, 'does not record')
    await looksRight(page, 'topics-past')
  })
})

test('every dead letter can be reached', async (t) => {
  const port = await freePort()
  const service = createServer((_, answer) => answer.end()).listen(port, '127.0.0.1')
  t.after(() => service.close().closeAllConnections())
  const program = await Program.start(undefined)
  const page = await visit(t, program)
  const ask = asker(page)
  const sink = { name: 'hook', kind: 'http', topics: ['t/{id}/#'], webhook: `http://127.0.0.1:${port}/{id}` }
  await ask('/stored-forwards', 'POST', sink)
  const client = await connect(program.mqtt, 'gateway')
  for (let i = 0; i < 1500; i++) {
    client.publish(`t/../${padded(i)}`, '1') // no URL may have this level
    if (i % 500 === 0) client.publish('t/good', '1')
  }
  await client.end()
  await until('all are rejected', async () => (await ask('/forwards')).items[0].rejected === 1500)
  await openView(page, 'forwards', 'rejected=hook')
  await showsAll(page, '1 to 100 of 1,500', 't/../0000', 't/../0099')
  await click(page, 'button', 'Newest')
  await showsAll(page, '1,401 to 1,500 of 1,500', 't/../1400', 't/../1499')
  await click(page, 'button', 'Older')
  await showsAll(page, '1,301 to 1,400 of 1,500', 't/../1300')
  await openView(page, 'forwards', 'rejected=hook&offset=1497')
  await showsAll(page, '1,498 to 1,500')
  await looksRight(page, 'dead-letters')
})
