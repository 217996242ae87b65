import { choice } from './controls.js'

const key = 'myelin-theme'
const root = document.documentElement
const themes = ['system', 'light', 'dark']

/** Charts listen to this event of the document: they read their colours again. */
export const themeChanged = 'themechange'
const changed = () => document.dispatchEvent(new Event(themeChanged))

/** @param {string | null} chosen */
function apply(chosen) {
  if (chosen && chosen !== 'system') root.dataset.theme = chosen
  else delete root.dataset.theme
  changed()
}
apply(localStorage.getItem(key))
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', changed)

/** The choice between light and dark. @param {() => void} redraw */
export const theme = (redraw) =>
  choice('Theme', root.dataset.theme ?? 'system', themes, (value) => {
    localStorage.setItem(key, value)
    apply(value)
    redraw()
  })
