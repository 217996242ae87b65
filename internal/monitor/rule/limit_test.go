package rule

import "testing"

func TestParseLimit(t *testing.T) {
	for text, want := range map[string]float64{"-15,5": -15.5, "−10": -10, " 4.5 ": 4.5, "0,125": 0.125, "1500,250": 1500.25} {
		if got, err := ParseLimit(text); got != want || err != nil {
			t.Errorf("%q: got %v and %v, want %v", text, got, err, want)
		}
	}
	for text, want := range map[string]error{
		"1,500": errAmbiguous, "−1,500": errAmbiguous,
		"1.500,5": errNoNumber, "1,000,000": errNoNumber, "5 °C": errNoNumber, "nan": errNoNumber,
	} {
		if got, err := ParseLimit(text); err != want {
			t.Errorf("%q: got %v and %v, want %v", text, got, err, want)
		}
	}
}
