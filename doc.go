// Package myelin is the root of the module. It holds no code.
//
// A program that embeds the broker imports package broker; forward, client, encryption, packet and topic are the other
// public packages. The program itself is cmd/myelin. ARCHITECTURE.md follows a message through the packages.
package myelin
