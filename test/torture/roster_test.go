package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/control"
	"github.com/myelin-mqtt/myelin/test/roster"
)

// TestForgetfulBroker runs the clerks of -users against a server that confirms all changes and stores none.
func TestForgetfulBroker(t *testing.T) {
	dir := t.TempDir()
	l, err := control.Listen(dir)
	if err != nil {
		t.Fatal(err)
	}
	s := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "{}") })}
	go s.Serve(l)
	defer s.Close()
	r := roster.Start(t.Context(), time.Second, roster.NewNode(dir, "127.0.0.1:0"))
	r.Stop()
	got := fmt.Sprint(r.Check())
	if !strings.Contains(got, "main:mark") && !strings.Contains(got, "deadline") { // the latter on a very slow machine
		t.Errorf("got %v, want an error that mentions main:mark or a deadline", got)
	}
}
