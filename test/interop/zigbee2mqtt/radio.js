// Replaces the radio of zigbee2mqtt. All else is the real program. The network has the devices of database.db. On
// SIGUSR2, the device with the network address 1 reports a temperature. On SIGALRM, the one with 2 reports smoke.
const { EventEmitter } = require("node:events");
const { Zcl } = require("zigbee-herdsman");
const { Adapter } = require("zigbee-herdsman/dist/adapter");

const radio = Object.assign(new EventEmitter(), {
  start: async () => "resumed",
  stop: async () => {},
  supportsBackup: async () => false,
  getCoordinatorIEEE: async () => "0x0000000000000001",
  getCoordinatorVersion: async () => ({ type: "none", meta: { revision: 1 } }),
  getNetworkParameters: async () => ({ panID: 1, extendedPanID: "0x0000000000000001", channel: 11, nwkUpdateID: 0 }),
  // It answers the questions for its endpoints and for their clusters alike.
  sendZdo: async () => [0, { endpointList: [1], profileId: 260, deviceId: 5, inClusterList: [], outClusterList: [] }],
});
Adapter.create = async () => radio;

function receive(address, cluster, bytes) {
  const data = Buffer.from(bytes);
  const header = Zcl.Header.fromBuffer(data);
  const clusterID = cluster.ID;
  radio.emit("zclPayload", { clusterID, header, data, address, endpoint: 1, destinationEndpoint: 1, groupID: 0, linkquality: 90 });
}

let sequence = 0;
process.on("SIGUSR2", () => {
  sequence++;
  receive(1, Zcl.Clusters.msTemperatureMeasurement, [0x18, sequence, 0x0a, 0x00, 0x00, 0x29, 0x66, 0x08]); // a report of 21.5 degrees
});
process.on("SIGALRM", () => {
  sequence++;
  receive(2, Zcl.Clusters.ssIasZone, [0x19, sequence, 0x00, 0x01, 0x00, 0x00, 0x17, 0x00, 0x00]); // a zone status with alarm 1
});
