package api

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// TestSlowImportIsAnswered lets the usual time for an answer end before the import does.
func TestSlowImportIsAnswered(t *testing.T) {
	o, _ := Find("access-import")
	s := httptest.NewUnstartedServer(newWorld(t).server.serveOperation(o))
	s.Config.WriteTimeout = time.Nanosecond
	s.Start()
	defer s.Close()
	answer, err := s.Client().Post(s.URL, "application/json", strings.NewReader(`{"file": "user\nlamp\n"}`))
	if err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
}
