package dial

import (
	"crypto/tls"
	"slices"
	"testing"
)

func TestCipherSuites(t *testing.T) {
	const (
		ecdsa128 = tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
		rsa128   = tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
		rsa256   = tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
		chacha   = tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256
	)
	for list, want := range map[string][]uint16{
		"ECDHE-RSA-AES128-GCM-SHA256":                             {rsa128},
		"ECDHE-RSA-AES256-GCM-SHA384:ECDHE-RSA-AES128-GCM-SHA256": {rsa256, rsa128},
		"ECDHE-RSA-CHACHA20-POLY1305 AES128-SHA,DES-CBC3-SHA": {
			chacha, tls.TLS_RSA_WITH_AES_128_CBC_SHA, tls.TLS_RSA_WITH_3DES_EDE_CBC_SHA,
		},
		"AES256-GCM-SHA384":                     {tls.TLS_RSA_WITH_AES_256_GCM_SHA384},
		"ECDHE-ECDSA-AES256-SHA":                {tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA},
		"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256": {rsa128},
		"ECDHE+AESGCM+AES128:!ECDSA":            {rsa128},
		"!ECDSA:ECDHE+AESGCM+AES128":            {rsa128},
		"ECDHE+AESGCM+AES128:-ECDSA:ECDHE-ECDSA-AES128-GCM-SHA256@SECLEVEL=1": {rsa128, ecdsa128},
		"foo": nil, "": nil, "DES": nil, "HIGH:!ALL": nil,
	} {
		got, err := cipherSuites(list)
		if !slices.Equal(got, want) || (err == nil) != (want != nil) {
			t.Errorf("%q: %x, %v, want %x", list, got, err, want)
		}
	}
	for _, s := range tls.InsecureCipherSuites() {
		if high, _ := cipherSuites("HIGH:!aNULL:!MD5"); slices.Contains(high, s.ID) || len(high) == 0 {
			t.Errorf("HIGH has %s, in %x", s.Name, high)
		}
	}
}
