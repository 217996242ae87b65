package alert

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http/httptest"
	"net/mail"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/base/secret"
)

// mailServer is an SMTP server that keeps what it accepts.
type mailServer struct {
	address string
	tls     *tls.Config       // nil: no STARTTLS
	auth    string            // mechanisms that it offers
	refuse  map[string]string // replies to RCPT by address
	hangUp  bool              // it closes the connection instead of an answer to QUIT

	mu    sync.Mutex
	mails []receivedMail
}

type receivedMail struct {
	hello, login string
	to           []string
	text         string
}

func startMailServer(t *testing.T, s *mailServer) *mailServer {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.address = ln.Addr().String()
	var all sync.WaitGroup
	t.Cleanup(func() {
		_ = ln.Close()
		all.Wait()
	})
	all.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			all.Go(func() { s.serve(c) })
		}
	})
	return s
}

func (s *mailServer) serve(c net.Conn) {
	defer func() { _ = c.Close() }()
	r := bufio.NewReader(c)
	secure := false
	say := func(text string) { _, _ = io.WriteString(c, text+"\r\n") }
	ask := func(challenge string) string {
		say("334 " + base64.StdEncoding.EncodeToString([]byte(challenge)))
		line, _ := r.ReadString('\n')
		b, _ := base64.StdEncoding.DecodeString(strings.TrimSpace(line))
		return string(b)
	}
	say("220 mail.example ESMTP")
	var m receivedMail
	for {
		line, err := r.ReadString('\n')
		if err != nil {
			return
		}
		verb, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch verb {
		case "EHLO":
			m.hello = rest
			say("250-mail.example")
			if s.tls != nil && !secure {
				say("250-STARTTLS")
			}
			if s.auth != "" {
				say("250-AUTH " + s.auth)
			}
			say("250 8BITMIME")
		case "STARTTLS":
			say("220 go on")
			x := tls.Server(c, s.tls)
			c, r, secure = x, bufio.NewReader(x), true
		case "AUTH":
			mechanism, initial, _ := strings.Cut(rest, " ")
			if !slices.Contains(strings.Fields(s.auth), mechanism) {
				say("504 not offered")
				continue
			}
			if mechanism == "LOGIN" {
				m.login = ask("Username:")
				m.login += " " + ask("Password:")
			} else {
				b, _ := base64.StdEncoding.DecodeString(initial)
				m.login = strings.ReplaceAll(strings.Trim(string(b), "\x00"), "\x00", " ")
			}
			say("235 welcome")
		case "MAIL":
			m.to = nil
			say("250 ok")
		case "RCPT":
			to := strings.Trim(strings.TrimPrefix(rest, "TO:"), "<>")
			s.mu.Lock()
			reply := s.refuse[to]
			s.mu.Unlock()
			if reply != "" {
				say(reply)
				continue
			}
			m.to = append(m.to, to)
			say("250 ok")
		case "DATA":
			if len(m.to) == 0 {
				say("503 no recipients")
				continue
			}
			say("354 go on")
			var text strings.Builder
			for {
				line, err := r.ReadString('\n')
				if err != nil {
					return
				}
				if line == ".\r\n" {
					break
				}
				text.WriteString(line)
			}
			m.text = text.String()
			s.mu.Lock()
			s.mails = append(s.mails, m)
			s.mu.Unlock()
			say("250 taken")
		case "RSET":
			say("250 ok")
		case "QUIT":
			if !s.hangUp {
				say("221 bye")
			}
			return
		default:
			say("502 what?")
		}
	}
}

// recipients returns the recipients of each mail since the last call.
func (s *mailServer) recipients() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []string
	for _, m := range s.mails {
		all = append(all, strings.Join(m.to, " "))
	}
	s.mails = nil
	return strings.Join(all, "; ")
}

func (s *mailServer) setRefuse(refuse map[string]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refuse = refuse
}

func TestEmail(t *testing.T) {
	s := startMailServer(t, &mailServer{hangUp: true})
	w := open(t, Email{Server: s.address, From: "Wächter <m@example.org>", To: []string{"Jürgen Groß <jg@example.org>", "ops@example.org"}})
	ms := messages()
	ms[0].Rule = strings.Repeat("Heizung fällt aus ", 10)
	ms[0].Last.Message = "one\r\ntwo\n.\nthree"
	for range 2 { // the same message twice, as if the first answer was lost
		if err := w.Send(t.Context(), ms); err != nil {
			t.Fatalf("an accepted mail is an error: %v", err)
		}
	}
	first := s.mails[0]
	if !regexp.MustCompile(`^(\[[0-9.]+\]|\[IPv6:[0-9a-f:]+\]|[\w-]+(\.[\w-]+)+)$`).MatchString(first.hello) {
		t.Errorf("the client's name is %q", first.hello)
	}
	for _, line := range strings.Split(first.text, "\r\n") {
		if (len(line) > 78 && !strings.HasPrefix(line, "Subject")) || len(line) > 100 || strings.ContainsAny(line, "\r\nüäöß") {
			t.Errorf("a line of the mail is %q", line)
		}
	}
	m, err := mail.ReadMessage(strings.NewReader(first.text))
	if err != nil {
		t.Fatal(err)
	}
	from, _ := m.Header.AddressList("From")
	to, err := m.Header.AddressList("To")
	if err != nil || len(from) != 1 || from[0].Name != "Wächter" || len(to) != 2 || to[0].Name != "Jürgen Groß" ||
		to[1].Address != "ops@example.org" {
		t.Errorf("from %v to %v, %v", from, to, err)
	}
	if subject, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject")); err != nil || subject != Title(ms) {
		t.Errorf("the subject is %q, %v", subject, err)
	}
	id := m.Header.Get("Message-ID")
	if !regexp.MustCompile(`^<[0-9a-f]+@example\.org>$`).MatchString(id) || !strings.Contains(s.mails[1].text, id) {
		t.Errorf("the identifier is %q, and not that of the repeated mail", id)
	}
	ms[0].State = Resolved
	if err := w.Send(t.Context(), ms); err != nil || strings.Contains(s.mails[2].text, id) {
		t.Errorf("another message has the same identifier %s, %v", id, err)
	}
}

func TestEmailRefusedRecipients(t *testing.T) {
	s := startMailServer(t, &mailServer{
		refuse: map[string]string{"gone@example.org": "550 5.1.1 no such user", "later@example.org": "450 4.2.0 greylisted"},
	})
	w := open(t, Email{Server: s.address, From: "m@example.org", To: []string{"gone@example.org", "later@example.org", "ops@example.org"}})

	err := w.Send(t.Context(), messages())
	if got := s.recipients(); got != "ops@example.org" {
		t.Errorf("the mail went to %q", got)
	}
	if err == nil || errors.As(err, new(permanent)) || !strings.Contains(err.Error(), "gone@example.org") ||
		!strings.Contains(err.Error(), "greylisted") {
		t.Errorf("one has to get it later: %v", err)
	}
	// Another alert has joined those that wait.
	more := append(messages(), outage(1)...)
	s.setRefuse(map[string]string{"gone@example.org": "550 5.1.1 no such user"})
	if err := w.Send(t.Context(), more); !errors.As(err, new(permanent)) {
		t.Errorf("the rest is delivered, and one address is wrong: %v", err)
	}
	s.mu.Lock()
	for _, m := range s.mails {
		if n := strings.Count(m.text, "the heater is silent"); (n != 1 && slices.Contains(m.to, "ops@example.org")) ||
			(n != 2 && slices.Contains(m.to, "later@example.org")) {
			t.Errorf("%q are told of %d alerts", m.to, n)
		}
	}
	s.mu.Unlock()
	if got := s.recipients(); got != "later@example.org; ops@example.org" {
		t.Errorf("the mails went to %q", got)
	}
	// Completed deliveries are forgotten, so the next message goes to all recipients.
	s.setRefuse(nil)
	if err := w.Send(t.Context(), messages()); err != nil {
		t.Error(err)
	}
	if got := s.recipients(); got != "gone@example.org later@example.org ops@example.org" {
		t.Errorf("the mail went to %q", got)
	}
	s.setRefuse(map[string]string{
		"gone@example.org": "554 relay access denied", "later@example.org": "554 relay access denied",
		"ops@example.org": "554 relay access denied",
	})
	if err := w.Send(t.Context(), messages()); err == nil || errors.As(err, new(permanent)) {
		t.Errorf("a server that takes no mail at all is not asked again: %v", err)
	}
}

func TestEmailLogin(t *testing.T) {
	web := httptest.NewTLSServer(nil) // has a certificate of 127.0.0.1
	defer web.Close()
	roots := x509.NewCertPool()
	roots.AddCert(web.Certificate())
	secure := &tls.Config{Certificates: web.TLS.Certificates, MinVersion: tls.VersionTLS12}
	for _, x := range []struct {
		auth  string
		tls   *tls.Config
		login string // "": an error
	}{
		{"PLAIN LOGIN", secure, "monitor s3cret"},
		{"LOGIN", secure, "monitor s3cret"},
		{"XOAUTH2 LOGIN", secure, "monitor s3cret"},
		{"LOGIN", nil, ""},
		{"XOAUTH2", secure, ""},
	} {
		s := startMailServer(t, &mailServer{auth: x.auth, tls: x.tls})
		w := open(t, Email{
			Server: s.address, From: "m@example.org", To: []string{"ops@example.org"}, Username: "monitor",
			Password: secret.Value{Text: "s3cret"},
		})
		w.(*Email).roots = roots
		err := w.Send(t.Context(), messages())
		got := ""
		if len(s.mails) > 0 {
			got = s.mails[0].login
		}
		if got != x.login || (err == nil) != (x.login != "") {
			t.Errorf("%s, TLS %v: logged in as %q, %v", x.auth, x.tls != nil, got, err)
		}
		if x.tls == nil && (err == nil || !strings.Contains(fmt.Sprint(err), "TLS")) {
			t.Errorf("without TLS: %v", err)
		}
	}
}

// TestEmailSelfSigned checks that an unknown certificate is accepted only on this machine and without a password.
func TestEmailSelfSigned(t *testing.T) {
	web := httptest.NewTLSServer(nil)
	defer web.Close()
	s := startMailServer(t, &mailServer{auth: "PLAIN", tls: &tls.Config{Certificates: web.TLS.Certificates}})
	m := Email{Server: s.address, From: "m@example.org", To: []string{"ops@example.org"}}
	if err := open(t, m).Send(t.Context(), messages()); err != nil || s.recipients() != "ops@example.org" {
		t.Errorf("without a password: %v", err)
	}
	if m.trusts(&net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)}) {
		t.Error("a server on another machine is not verified")
	}
	m.Username = "monitor"
	m.Password = secret.Value{Text: "s3cret"}
	if err := open(t, m).Send(t.Context(), messages()); !errors.As(err, new(*tls.CertificateVerificationError)) || s.recipients() != "" {
		t.Errorf("with a password: %v, want an error about the certificate", err)
	}
}

// What an earlier attempt has delivered says nothing about a message that has joined since.
func TestEmailThatReachesNobodyHasNotArrived(t *testing.T) {
	s := startMailServer(t, &mailServer{refuse: map[string]string{"later@example.org": "450 4.2.0 greylisted"}})
	w := open(t, Email{Server: s.address, From: "m@example.org", To: []string{"later@example.org", "ops@example.org"}})
	if err := w.Send(t.Context(), messages()); err == nil {
		t.Fatal("one recipient is greylisted, but there is no error")
	}
	s.setRefuse(map[string]string{"later@example.org": "554 relay access denied", "ops@example.org": "554 relay access denied"})
	err := w.Send(t.Context(), append(messages(), outage(1)...))
	if err == nil || errors.As(err, new(permanent)) || deliveredOf(err) > 1 {
		t.Errorf("%d messages count as delivered: %v", deliveredOf(err), err)
	}
}
