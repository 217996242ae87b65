// Why a connection was refused or has ended.

/** @param {{ reason: string, text?: string, seen?: string }} it */
export const cause = ({ reason, text, seen }) => seen || text || reason
