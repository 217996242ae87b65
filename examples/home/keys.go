package main

import (
	"os"
	"path/filepath"

	"github.com/myelin-mqtt/myelin/encryption"
)

// Filters for the topics whose payloads are encrypted: all bedroom topics, and the responses to the phone.
const (
	bedroom = "home/bedroom/#"
	answers = "response/phone/#"
)

// keyHolders maps the name of each client that has encryption keys to the topic filters that it can decrypt.
func keyHolders() map[string][]string {
	return map[string][]string{
		"bedroom-heater":      {bedroom, answers},
		"bedroom-thermometer": {bedroom},
		"kitchen-heater":      {answers},
		"bath-heater":         {answers},
		"controller":          {bedroom, answers},
		"display":             {bedroom},
		"phone":               {bedroom, answers},
	}
}

// createKeys writes a key file for each holder, unless this was already done.
func (h *home) createKeys() error {
	if _, err := os.Stat(h.keyFile("authority")); err == nil {
		return nil
	}
	authority, err := encryption.NewAuthority(h.keyFile("authority"))
	if err != nil {
		return err
	}
	for _, topics := range []string{bedroom, answers} {
		if err := authority.NewKey(topics, encryption.AES128GCM); err != nil {
			return err
		}
	}
	holders := map[string]*encryption.Device{}
	for name, topics := range keyHolders() {
		d, err := encryption.NewDevice(h.keyFile(name), name, authority.PublicKey(), encryption.X25519)
		if err != nil {
			return err
		}
		holders[name] = d
		for _, t := range topics {
			if err := authority.Grant(name, d.PublicKey(), t); err != nil {
				return err
			}
		}
	}
	messages, err := authority.Messages()
	if err != nil {
		return err
	}
	for _, m := range messages {
		if err := holders[m.Device].Update(m.Payload); err != nil {
			return err
		}
	}
	return nil
}

// keyFile returns the name of a client's key file.
func (h *home) keyFile(name string) string { return filepath.Join(h.folder, name+".keys") }

// encryption returns the keys of a client, or nil if it has none.
func (h *home) encryption(name string) (*encryption.Device, error) {
	if keyHolders()[name] == nil {
		return nil, nil
	}
	return encryption.OpenDevice(h.keyFile(name))
}
