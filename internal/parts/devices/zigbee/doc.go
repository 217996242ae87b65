// Package zigbee reads what zigbee2mqtt publishes about its networks: the devices, their definitions, their
// availability, and when each last sent a message that was no repeat.
//
// Start reading at Networks.Read.
package zigbee
