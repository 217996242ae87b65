import { h } from '../dom.js'
import { age, clock, moment } from '../format.js'

/** A time with UTC as its tooltip. @param {Date} date @param {(date: Date) => string} format */
const stamp = (date, format) =>
  h('time', { dateTime: date.toISOString(), title: date.toUTCString() }, format(date))

/** A local time, with the date unless it is today. @param {string | Date} at @param {Date} now */
export const time = (at, now) => stamp(new Date(at), (date) => moment(date, now))

/** A local time with seconds, for lists of events. @param {string | Date} at */
export const exact = (at) => stamp(new Date(at), (date) => clock(date, true))

/** "14 min ago". @param {string | Date} at @param {Date} now */
export const ago = (at, now) => stamp(new Date(at), (date) => `${age(date, now)} ago`)
