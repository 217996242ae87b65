package interop

import (
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

var withZigbee2MQTT = flag.Bool("zigbee2mqtt", false, "run the zigbee2mqtt that `make interop-zigbee2mqtt` installs")

// TestZigbee2MQTT runs zigbee2mqtt over TLS with the settings that `ctl user add` prints. A user of the kind
// home-assistant must discover it, get an answer from it, and see its will.
func TestZigbee2MQTT(t *testing.T) {
	if !*withZigbee2MQTT {
		t.Skip("it needs a recent Node.js: run make interop-zigbee2mqtt")
	}
	for _, version := range []string{"4", "5"} {
		t.Run(version, func(t *testing.T) {
			b, add := firstStart(t, "rsa")
			bridge := add("zigbee", "zigbee2mqtt")
			hass := add("hass", "home-assistant")
			dir := t.TempDir()
			ca := filepath.Join(dir, "myelin-ca.pem")
			settings := strings.Replace(bridge.Settings, "/app/data", dir, 1) + "  version: " + version + "\n" +
				"version: 5\nhomeassistant: {enabled: true}\n"
			source, err := filepath.Abs("zigbee2mqtt")
			err = errors.Join(err, os.WriteFile(ca, []byte(bridge.CA), 0o600),
				os.WriteFile(filepath.Join(dir, "configuration.yaml"), []byte(settings), 0o600))
			if err != nil {
				t.Fatal(err)
			}
			login := func(args ...string) []string {
				return append(args, "-u", hass.User, "-P", hass.Password, "--cafile", ca)
			}
			all := subscribe(t, b, login("-t", "zigbee2mqtt/bridge/state", "-t", "zigbee2mqtt/bridge/response/#",
				"-t", "homeassistant/binary_sensor/#")...)

			log := new(logBuffer)
			z := exec.Command("node", "--require", source+"/radio.js", source+"/node_modules/zigbee2mqtt/cli.js")
			z.Dir = dir // in a Git repository it would compile itself
			z.Env = append(environment(), "ZIGBEE2MQTT_DATA="+dir, "Z2M_ONBOARD_NO_SERVER=1")
			z.Stdout = log
			z.Stderr = log
			z.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
			if err := z.Start(); err != nil {
				t.Fatal(err)
			}
			defer func() {
				_, _ = z.Process.Kill(), z.Wait() // it has been killed, unless the test failed
				if t.Failed() {
					t.Log(log, b.log)
				}
			}()

			all.until(t, `got|zigbee2mqtt/bridge/state|0|0|{"state":"online"}`)
			all.until(t, "got|homeassistant/binary_sensor/")
			publish(t, b, login("-t", "zigbee2mqtt/bridge/request/health_check", "-n")...)
			all.until(t, `got|zigbee2mqtt/bridge/response/health_check|0|0|{"data":{"healthy":true}`)
			if err := z.Process.Kill(); err != nil {
				t.Fatal(err)
			}
			all.until(t, `got|zigbee2mqtt/bridge/state|0|0|{"state":"offline"}`)
			if text := b.log.String(); strings.Contains(text, "denied") || strings.Contains(text, "dropped") {
				t.Error("its role lacks a topic")
			}
		})
	}
}
