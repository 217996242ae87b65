package compare

import "time"

// batteryCapacity is the capacity assumed in estimates of battery life, in mAh. It is roughly two AA cells.
const batteryCapacity = 2400

// Radio describes the power consumption of a device's radio. A radio stays awake for a while after each transfer in
// case more data follows, and this waiting uses more energy than the transfer itself.
type Radio struct {
	Name       string    `json:"name"`
	Asleep     Parameter `json:"asleep"`
	Awake      Parameter `json:"awake"`
	Tail       Parameter `json:"tail"` // time awake after a transfer
	RoundTrip  Parameter `json:"round_trip"`
	Throughput Parameter `json:"throughput"`
}

// Parameter is a characteristic of a radio, with its unit and the publication that it comes from.
type Parameter struct {
	Value  float64 `json:"value"`
	Unit   string  `json:"unit"`
	Source string  `json:"source"`
}

const (
	esp32    = "ESP-WROOM-32 User's Manual, table 5"
	espIDF   = "ESP-IDF, ESP_WIFI_SLP_DEFAULT_MIN_ACTIVE_TIME"
	monogoto = "Monogoto, The Subtle Art of Low-Power Cellular IoT, 2022"
	sim7080  = "M5Stack, Unit CatM with SIM7080G"
	m5311    = "M5Stack, Module NBIoT with M5311"
	leshan   = "github.com/eclipse-leshan/leshan/issues/998"
	arduino  = "Arduino, Cat-M1 and NB-IoT with the Portenta Max Carrier"
	nbSurvey = "Ugwuanyi, Paul and Irvine, Electronics 10(18), 2224, 2021"
	nbModel  = "github.com/peteryej/LoRaWAN-NBIoTEnergyModels, NBIoTEnergyModel/config.py"
)

// Radios returns the radios for which the battery life is estimated.
func Radios() []Radio {
	return []Radio{
		{
			Name:       "Wi-Fi",
			Asleep:     Parameter{0.9, "mA", esp32 + ": associated, light sleep, DTIM 3"},
			Awake:      Parameter{85, "mA", esp32 + ": receiving and listening, 80 to 90 mA"},
			Tail:       Parameter{0.05, "s", espIDF},
			RoundTrip:  Parameter{0.035, "s", "ESP-IDF, example icmp_echo: 33 to 37 ms to a server on the Internet"},
			Throughput: Parameter{20_000, "kbit/s", "ESP-IDF, Wi-Fi Throughput: TCP over the air"},
		},
		{
			Name:       "LTE-M",
			Asleep:     Parameter{1.3, "mA", monogoto + ": idle with DRX"},
			Awake:      Parameter{100, "mA", monogoto + ": connected, 100 to 360 mA"},
			Tail:       Parameter{10, "s", leshan + ": measured inactivity timers of up to 10 s"},
			RoundTrip:  Parameter{0.1, "s", arduino + ": latency of 50 to 100 ms"},
			Throughput: Parameter{589, "kbit/s", sim7080 + ": downlink"},
		},
		{
			Name:       "NB-IoT",
			Asleep:     Parameter{0.4, "mA", m5311 + ": idle with a DRX cycle of 1.28 s"},
			Awake:      Parameter{54, "mA", m5311 + ": receiving"},
			Tail:       Parameter{10, "s", nbModel + ": inactivity timer"},
			RoundTrip:  Parameter{0.837, "s", nbSurvey + ": measured latency"},
			Throughput: Parameter{21.25, "kbit/s", m5311 + ": downlink"},
		},
	}
}

// battery estimates the battery life in days for each radio. Only the radio counts, not the rest of the device.
func battery(r *Result) map[string]float64 {
	if r.Hours == 0 {
		return nil
	}
	days := map[string]float64{}
	for _, x := range Radios() {
		days[x.Name] = batteryCapacity / x.current(r.Traffic, r.Hours) / 24
	}
	return days
}

// current returns the average current in mA of a radio with this traffic.
func (x Radio) current(t Traffic, hours float64) float64 {
	awake := float64(t.WakeUps)*x.Tail.Value + float64(t.RoundTrips)*x.RoundTrip.Value +
		float64(t.Total)*8/1000/x.Throughput.Value
	share := min(1, awake/(hours*time.Hour.Seconds()))
	return x.Asleep.Value + share*(x.Awake.Value-x.Asleep.Value)
}
