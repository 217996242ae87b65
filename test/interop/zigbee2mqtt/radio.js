// Replaces the radio of zigbee2mqtt by one with an empty network. All else is the real program.
const { EventEmitter } = require("node:events");
const { Adapter } = require("zigbee-herdsman/dist/adapter");

Adapter.create = async () =>
  Object.assign(new EventEmitter(), {
    start: async () => "reset",
    stop: async () => {},
    supportsBackup: async () => false,
    getCoordinatorIEEE: async () => "0x0000000000000001",
    getCoordinatorVersion: async () => ({ type: "none", meta: { revision: 1 } }),
    getNetworkParameters: async () => ({ panID: 1, extendedPanID: "0x0000000000000001", channel: 11, nwkUpdateID: 0 }),
    // It answers the questions for its endpoints and for their clusters alike.
    sendZdo: async () => [0, { endpointList: [1], profileId: 260, deviceId: 5, inClusterList: [], outClusterList: [] }],
  });
