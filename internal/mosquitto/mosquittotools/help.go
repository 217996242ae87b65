package mosquittotools

import (
	"fmt"
	"io"
	"strings"
)

// printHelp prints the options of a tool.
func (s *settings) printHelp(w io.Writer) {
	usage := map[string]string{
		"mosquitto_pub": "publishes messages to an MQTT server.\n\n" +
			"Usage: mosquitto_pub -t topic (-m message | -f file | -l | -s | -n) [options]",
		"mosquitto_sub": "subscribes to topics of an MQTT server, and prints the messages.\n\nUsage: mosquitto_sub -t topic... [options]",
		"mosquitto_rr": "sends a request through an MQTT server, and prints the response.\n\n" +
			"Usage: mosquitto_rr -t topic -e response-topic (-m message | -f file | -s | -n) [options]",
	}
	fmt.Fprintf(w, "%s of Myelin %s\n\n", s.name, usage[s.name])
	for _, o := range s.options() {
		names := strings.Join(strings.Fields(o.names), ", ")
		if o.value != "" {
			names += " <" + o.value + ">"
		}
		fmt.Fprintf(w, " %s\n      %s\n", names, o.help)
	}
	fmt.Fprintf(w, " -D, --property <command> <property> <value>\n      property of MQTT 5, such as -D publish content-type text/plain\n\n"+
		"Options are also read from ~/.config/%s, one per line.\n"+
		"`myelin %s --help` shows what else Myelin can do.\n", s.name, strings.TrimPrefix(s.name, "mosquitto_"))
}
