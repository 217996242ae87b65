package incidents

import (
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/textproto"
	"strings"
	"sync"
)

// mailServer starts a mail server, and returns its address.
func (s *stage) mailServer() string {
	s.t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatal(err)
	}
	var all sync.WaitGroup
	s.t.Cleanup(func() {
		_ = ln.Close()
		all.Wait()
	})
	all.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			all.Go(func() {
				defer c.Close() //nolint:errcheck // the client has quit or disconnected
				s.smtp(textproto.NewConn(c))
			})
		}
	})
	return ln.Addr().String()
}

// smtp receives mails over one connection.
func (s *stage) smtp(c *textproto.Conn) {
	var to []string
	answer := "220 mail.example ESMTP"
	for {
		if err := c.PrintfLine("%s", answer); err != nil {
			return
		}
		line, err := c.ReadLine()
		if err != nil {
			return
		}
		answer = "250 ok"
		switch verb, rest, _ := strings.Cut(line, " "); strings.ToUpper(verb) {
		case "MAIL":
			to = nil
		case "RCPT":
			to = append(to, strings.Trim(strings.TrimPrefix(rest, "TO:"), "<>"))
		case "DATA":
			if err := c.PrintfLine("354 go on"); err != nil {
				return
			}
			s.mail(to, c.DotReader())
		case "QUIT":
			_ = c.PrintfLine("221 bye") // the client may be gone
			return
		}
	}
}

// mail records a mail.
func (s *stage) mail(to []string, r io.Reader) {
	m, err := mail.ReadMessage(r)
	if err != nil {
		s.t.Errorf("read a mail: %v", err)
		return
	}
	text, err := io.ReadAll(quotedprintable.NewReader(m.Body))
	if err != nil {
		s.t.Errorf("read the text of a mail: %v", err)
	}
	subject, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
	if err != nil {
		s.t.Errorf("read the subject of a mail: %v", err)
	}
	body := strings.TrimRight(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n")
	s.record("email", alertsIn(body), field{"to", strings.Join(to, ", ")}, field{"title", subject}, field{"text", body})
}
