package config

import "testing"

// TestServiceVariables checks that the variables of any service in Kubernetes are ignored, but not a mistyped setting.
func TestServiceVariables(t *testing.T) {
	for _, service := range []string{"MYELIN", "MYELIN_MQTT", "MYELIN_HTTP", "MYELIN_0_CLUSTER"} {
		var env []string
		for _, v := range []string{
			"SERVICE_HOST=192.0.2.6", "SERVICE_PORT=1883", "SERVICE_PORT_MQTT_TLS=8883", "PORT=tcp://192.0.2.6:1883",
			"PORT_1883_TCP=tcp://192.0.2.6:1883", "PORT_1883_TCP_PROTO=tcp", "PORT_1883_TCP_PORT=1883", "PORT_53_UDP_ADDR=192.0.2.6",
		} {
			env = append(env, service+"_"+v)
		}
		if _, faults := Load("", env, nil); len(faults) > 0 {
			t.Errorf("service %s: got %v, want no faults", service, faults)
		}
	}
	if _, faults := Load("", []string{"MYELIN_HTTP_PORT=8090"}, nil); len(faults) != 1 {
		t.Errorf("MYELIN_HTTP_PORT=8090: got %v, want one fault", faults)
	}
}
