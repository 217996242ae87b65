import { draw, h, svg } from '../../js/dom.js'
import { checkbox, select } from '../../js/parts/controls.js'
import { equal } from './equal.js'

/** An empty element of the page. */
function place() {
  const element = document.createElement('div')
  document.body.replaceChildren(element)
  return element
}

/** @param {string[]} keys */
const list = (...keys) =>
  h(
    'ul',
    keys.map((key) => h('li', { key }, key, h('input'))),
  )

export default {
  'items keep their elements, text and focus in a new order'() {
    const parent = place()
    draw(parent, list('a', 'b', 'c'))
    const [a, b, c] = parent.querySelectorAll('input')
    for (const focused of [a, b, c]) {
      draw(parent, list('a', 'b', 'c'))
      b.value = 'typed'
      focused.focus()
      draw(parent, list('new', 'c', 'b', 'a'))
      const inputs = [...parent.querySelectorAll('input')]
      equal(
        inputs.map((input) => [a, b, c].indexOf(input)),
        [-1, 2, 1, 0],
      )
      equal([b.value, document.activeElement === focused], ['typed', true])
    }
  },

  'items with the same key are all removed'() {
    const parent = place()
    draw(parent, list('a', 'a', 'b'))
    draw(parent, list('a', 'a', 'b'))
    equal(parent.textContent, 'aab')
    draw(parent, list('b'))
    equal(parent.textContent, 'b')
  },

  'typed text stays until the description changes'() {
    const parent = place()
    const field = (/** @type {string} */ value) => h('input', { value })
    draw(parent, field('one'))
    const input = /** @type {HTMLInputElement} */ (parent.firstElementChild)
    input.value = 'typed'
    draw(parent, h('p', 'before'), field('one'))
    equal([input.isConnected, input.value], [true, 'typed'])
    draw(parent, field('two'))
    equal(input.value, 'two')
  },

  'an event calls the listener of the last description'() {
    const parent = place()
    /** @type {string[]} */
    const called = []
    const button = (/** @type {string | undefined} */ name) =>
      h('button', { click: name && (() => called.push(name)) })
    for (const name of ['first', 'second', undefined, 'third']) {
      draw(parent, button(name))
      parent.querySelector('button')?.click()
    }
    equal(called, ['first', 'second', 'third'])
  },

  'a property that is gone has no effect'() {
    const parent = place()
    const props = {
      class: 'x',
      href: '#x',
      tabIndex: 3,
      title: 't',
      hidden: true,
      ariaLabel: 'l',
      role: 'button',
      '--size': '1px',
    }
    draw(
      parent,
      h('a', props),
      h('input', { maxLength: 3, value: 'v', disabled: true, spellcheck: false }),
      h('label', { htmlFor: 'x' }),
    )
    equal(
      parent.innerHTML,
      '<a class="x" href="#x" tabindex="3" title="t" hidden="" aria-label="l" role="button" style="--size: 1px;"></a>' +
        '<input maxlength="3" disabled="" spellcheck="false"><label for="x"></label>',
    )
    draw(parent, h('a'), h('input'), h('label'))
    equal(parent.innerHTML, '<a style=""></a><input><label></label>')
    equal(parent.querySelector('input')?.value, '')
  },

  'attributes that scripts cannot set as properties'() {
    const parent = place()
    draw(parent, h('input', { list: 'names' }), h('button', { form: 'f' }), h('td', { colSpan: 2 }))
    equal(parent.innerHTML, '<input list="names"><button form="f"></button><td colspan="2"></td>')
  },

  'a select shows its value although the options come later'() {
    const parent = place()
    draw(parent, h('select', { value: 'b' }, h('option', 'a'), h('option', 'b')))
    equal(parent.querySelector('select')?.value, 'b')
  },

  'a select keeps its choice when an option is added before it'() {
    for (const choose of [() => {}, undefined]) {
      const parent = place()
      draw(parent, select(['b', 'c'], { value: 'c' }, choose))
      draw(parent, select(['a', 'b', 'c'], { value: 'c' }, choose))
      equal(parent.querySelector('select')?.value, 'c')
    }
  },

  'a choice that the view has not accepted is taken back, and one in a form stays'() {
    /** @param {(() => void) | undefined} change */
    function afterChoosing(change) {
      const parent = place()
      const controls = [select(['a', 'b'], { value: 'a' }, change), checkbox('', { checked: false, change })]
      draw(parent, controls)
      const menu = /** @type {HTMLSelectElement} */ (parent.querySelector('select'))
      const box = /** @type {HTMLInputElement} */ (parent.querySelector('input'))
      menu.value = 'b'
      box.click()
      draw(parent, controls)
      return [menu.value, box.checked]
    }
    equal(
      afterChoosing(() => {}),
      ['a', false],
    )
    equal(afterChoosing(undefined), ['b', true])
  },

  'content: text is never parsed, and nothing is shown for what is missing'() {
    const parent = place()
    draw(
      parent,
      '<b>x</b>',
      [null, [undefined, false, '', true]],
      0,
      svg('svg', { viewBox: '0 0 1 1' }, svg('path')),
    )
    equal(parent.innerHTML, '&lt;b&gt;x&lt;/b&gt;0<svg viewBox="0 0 1 1"><path></path></svg>')
    equal(parent.querySelector('path') instanceof SVGElement, true)
  },

  'made is called once'() {
    const parent = place()
    let calls = 0
    const made = () => calls++
    draw(parent, h('p', { made }, 'a'))
    draw(parent, h('p', { made }, 'b'))
    equal(calls, 1)
  },
}
