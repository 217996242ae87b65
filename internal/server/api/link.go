package api

import (
	"context"
	"fmt"
	"image/color"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/boombuler/barcode/qr"
)

type openIn struct {
	Remote bool `query:"remote" doc:"Use an address reachable from other devices, such as a phone."`
}

// LoginLink is a single-use link that logs a browser in.
type LoginLink struct {
	URL     string    `json:"url"`
	Expires time.Time `json:"expires"`
	QR      []string  `json:"qr,omitempty" show:"json" doc:"With remote: the rows of a QR code of the link, without its margin. 1 is dark."`
}

func openPage(ctx context.Context, s *Server, in *openIn) (LoginLink, error) {
	base, err := s.pageOf(ctx)
	if err == nil && in.Remote {
		base, err = s.remotePage(base)
	}
	if err != nil {
		return LoginLink{}, err
	}
	now := time.Now()
	link := LoginLink{URL: base + codePath + s.loginCode(ctx, now), Expires: now.Add(codeTime).UTC().Truncate(time.Second)}
	if in.Remote {
		link.QR, err = qrRows(link.URL)
	}
	return link, err
}

// loginCode returns a single-use code that logs a browser in as the sender of the request. If the sender is itself a
// logged-in browser, both browsers share one session. The session's expiry stays the same, and logging out in either
// browser logs out both.
func (s *Server) loginCode(ctx context.Context, now time.Time) string {
	c, hasToken := ctx.Value(credentialKey{}).(credential)
	if !hasToken {
		return s.ownerCode(now)
	}
	if x, _, isSession := s.logins.verify(c.token); isSession {
		return s.logins.codeFor(x, now)
	}
	return s.logins.newCode(SenderOf(ctx), now)
}

func (s *Server) ownerCode(now time.Time) string {
	return s.logins.newCode(Sender{Name: "owner", Role: Admin}, now)
}

// LoginLink returns a link to the page that logs the owner in, once and within 10 minutes. It returns "" if no address
// was set with SetAddress.
func (s *Server) LoginLink() string {
	base := s.ownPage()
	if base == "" {
		return ""
	}
	return base + codePath + s.ownerCode(time.Now())
}

// ownPage returns the URL of the page for the owner of this machine, or "" if there is no listener.
func (s *Server) ownPage() string {
	address := s.page.Load()
	switch {
	case address == nil:
		return ""
	case s.proxy != nil:
		return s.proxy.base
	}
	return (*address)(false)
}

// pageOf returns the URL of the page for the sender of a request.
func (s *Server) pageOf(ctx context.Context) (string, error) {
	if origin := SenderOf(ctx).origin; origin != "" {
		return origin, nil
	}
	if base := s.ownPage(); base != "" {
		return base, nil
	}
	return "", Problem{Status: http.StatusConflict, Detail: "the HTTP server has no listener", Hint: "set `listen` in the http section"}
}

// remotePage returns a URL at which other machines can reach the web page. The argument is the URL that the sender of
// the request used. That URL is preferred, because it is the only one known to work through the port mapping of a
// container or router.
func (s *Server) remotePage(used string) (string, error) {
	if isRemote(used) {
		return used, nil
	}
	if address := s.page.Load(); address != nil {
		if base := (*address)(true); isRemote(base) {
			return base, nil
		}
	}
	return "", Problem{
		Status: http.StatusConflict, Detail: "only this machine can reach the web UI, because it does not listen on a network address",
		Hint: "in the http section, set `listen` to an address such as :8090, or `public_url` to a proxy's address, and restart Myelin",
	}
}

// isRemote reports whether other machines can use the given URL, that is, whether its host is neither a loopback nor an
// unspecified address.
func isRemote(page string) bool {
	u, err := url.Parse(page)
	return err == nil && !isLoopback(u.Host) && !net.ParseIP(u.Hostname()).IsUnspecified()
}

// qrRows encodes text as a QR code. Each string is a row, with '1' for dark and '0' for light.
func qrRows(text string) ([]string, error) {
	code, err := qr.Encode(text, qr.M, qr.Unicode)
	if err != nil {
		return nil, fmt.Errorf("make the QR code: %w", err)
	}
	rows := make([]string, code.Bounds().Dy())
	for y := range rows {
		row := make([]byte, code.Bounds().Dx())
		for x := range row {
			row[x] = '0'
			if color.GrayModel.Convert(code.At(x, y)) == (color.Gray{}) {
				row[x] = '1'
			}
		}
		rows[y] = string(row)
	}
	return rows, nil
}
