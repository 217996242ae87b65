import { draw } from '../../js/dom.js'
import { allowDenied, deniedTopics } from '../../js/parts/allow.js'
import { equal } from './equal.js'

export default {
  async 'discovery topics are one choice, which allows each of them'() {
    const names = Array.from({ length: 80 }, (_, i) => `homeassistant/sensor/boiler_${i + 10}/config`)
    const topics = ['heat/state', ...names].map((topic) => ({ action: 'publish', topic }))
    const suggestions = names.map((it) => ({
      action: 'publish',
      filter: `homeassistant/+/${it.split('/')[2]}/#`,
    }))
    const list = document.createElement('div')
    draw(list, deniedTopics({ id: '', name: '', denied: { topics } }, /** @type {any} */ ({})))
    equal(list.querySelectorAll('.caution > ul > li').length, 2)

    /** @type {string[]} */
    const allowed = []
    const said = Promise.withResolvers()
    /** @param {string} _method @param {string} _path @param {{ topic: string }} [body] */
    const act = (_method, _path, body) => {
      if (body) allowed.push(body.topic)
      return { user: 'boiler', stored: true, denied: { topics, suggestions } }
    }
    await allowDenied(/** @type {any} */ ({ act, say: said.resolve }), 'user:boiler')
    const form = /** @type {HTMLFormElement} */ (document.querySelector('dialog form'))
    const boxes = [...form.querySelectorAll('input')].filter((it) => it.type === 'checkbox')
    equal(boxes.length, 2)
    equal(form.innerText.match(/80 Home Assistant discovery topics/g)?.length, 2)
    const closed = new Promise((resolve) => form.closest('dialog')?.addEventListener('close', resolve))
    boxes[0].click()
    form.requestSubmit()
    equal(await said.promise, 'Access is now allowed.')
    await closed
    equal(allowed, names)
  },
}
