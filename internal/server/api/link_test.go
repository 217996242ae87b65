package api_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

func TestRemoteLink(t *testing.T) {
	t.Parallel()
	w := apitest.New(t)
	base := "http://" + w.URL + api.Prefix
	w.Refused(http.StatusConflict, "open", map[string]any{"remote": true})

	w.Server.SetAddress(func(remote bool) string {
		if remote {
			return "http://192.0.2.1:8090"
		}
		return "http://" + w.URL
	})
	_, code, _ := strings.Cut(w.Server.LoginLink(), "#code=")
	var first, second api.Login
	var link api.LoginLink
	request(t, "POST", base+"/session", "", `{"code":"`+code+`"}`, &first)
	request(t, "POST", base+"/session/link?remote=true", first.Token, "", &link)
	page, code, _ := strings.Cut(link.URL, "/#code=")
	if page != "http://192.0.2.1:8090" || len(link.QR) == 0 {
		t.Errorf("a browser on the loopback gets %+v, want the machine's address with a QR code", link)
	}
	request(t, "POST", base+"/session", "", `{"code":"`+code+`"}`, &second)
	if second != first {
		t.Errorf("the link gives %+v, want the login that has asked, with its expiry: %+v", second, first)
	}
}
