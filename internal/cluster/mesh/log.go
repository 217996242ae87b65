package mesh

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

const (
	streamName       = "log"
	logIDKey         = "id" // in the metadata of the stream
	appendSubject    = "append"
	committedSubject = "committed"

	createSubject = "$JS.API.STREAM.CREATE." + streamName
	updateSubject = "$JS.API.STREAM.UPDATE." + streamName
	infoSubject   = "$JS.API.STREAM.INFO." + streamName
	purgeSubject  = "$JS.API.STREAM.PURGE." + streamName
	fetchSubject  = "$JS.API.DIRECT.GET." + streamName

	callTimeout   = 2 * time.Second // JetStream does not answer during a change of the leader
	retryInterval = 100 * time.Millisecond
)

// LogID identifies the log. It differs between clusters, and never changes.
func (m *Mesh) LogID() string { return m.roster.get().LogID }

// Majority returns how many nodes must store a block before it is committed.
func (m *Mesh) Majority() int { return max(len(m.view.Load().replicas), minNodes)/2 + 1 }

// Leads reports whether this node is the leader of the log. Around an election, two nodes may briefly believe so.
func (m *Mesh) Leads() bool { return m.view.Load().own.Leads }

// Current reports whether the log has a leader and this node's copy of the log, if any, has caught up. While the copy
// is catching up, Follow may read from other nodes, but this node does not count towards a majority.
func (m *Mesh) Current() bool { return m.view.Load().current }

// Append proposes a block of up to 24 MiB for the log. It does not wait for the commit. The block may be lost,
// committed twice, or overtaken by a later one. Append pauses for up to half a second while a replica cannot keep up.
func (m *Mesh) Append(block []byte) {
	if err := checkSize(block); err != nil {
		m.fail(fmt.Errorf("append to the log: %w", err))
		return
	}
	if len(block) >= echoFromSize {
		background.Wake(m.congestion.wake)
	}
	// A leader that is cut off would store blocks that never commit. When it returns, it must remove them one by one.
	v := m.view.Load()
	if v.isolated || m.logConn.PublishRequest(appendSubject, m.refusals, block) != nil {
		m.refused.Store(true)
	} else if v.pause > 0 {
		_ = clock.Sleep(m.ctx, v.pause) // ends early if the node stops
	}
}

// Resend returns a channel that signals when proposed blocks were probably lost. Not every loss is detected.
func (m *Mesh) Resend() <-chan struct{} { return m.resend }

// LogSize returns the position of the log's first block, and the log's size in bytes. It retries until ctx ends.
func (m *Mesh) LogSize(ctx context.Context) (first uint64, bytes int64, err error) {
	err = m.retry(ctx, "ask for the size of the log", func() error {
		info, err := m.logInfo(ctx)
		first = info.State.FirstSeq
		bytes = int64(info.State.Bytes)
		return err
	})
	return first, bytes, err
}

// Truncate removes the committed blocks up to and including a position. It tries until ctx ends.
func (m *Mesh) Truncate(ctx context.Context, position uint64) error {
	return m.retry(ctx, "truncate the log", func() error {
		if m.view.Load().isolated {
			return errors.New("a majority of the nodes is not responding")
		}
		info, err := m.logInfo(ctx)
		if err != nil {
			return err
		}
		// A purge beyond the end would make the log skip positions.
		last := min(position, info.State.LastSeq)
		if last == 0 || last < info.State.FirstSeq {
			return nil
		}
		return call(ctx, m.logConn, purgeSubject, server.JSApiStreamPurgeRequest{Sequence: last + 1}, &server.ApiResponse{})
	})
}

// createLog creates the JetStream stream for the log, with a new random log ID. If the stream already exists, JetStream
// refuses the request, because the existing stream has a different ID.
func (m *Mesh) createLog(ctx context.Context) error {
	return call(ctx, m.logConn, createSubject, server.StreamConfig{
		Name:        streamName,
		Subjects:    []string{appendSubject},
		Storage:     server.FileStorage,
		Replicas:    minNodes,
		Discard:     server.DiscardNew,
		NoAck:       true, // a writer sees its blocks in Follow
		DenyDelete:  true,
		AllowDirect: true,
		RePublish:   &server.RePublish{Source: appendSubject, Destination: committedSubject},
		Metadata:    map[string]string{logIDKey: rand.Text()},
	}, &server.ApiResponse{})
}

func (m *Mesh) logInfo(ctx context.Context) (*server.StreamInfo, error) {
	response := server.JSApiStreamInfoResponse{StreamInfo: &server.StreamInfo{}}
	err := call(ctx, m.logConn, infoSubject, struct{}{}, &response)
	return response.StreamInfo, err
}

// call makes one request to the JetStream API.
func call(ctx context.Context, conn *nats.Conn, subject string, request any, response interface{ ToError() error }) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	data, err := json.Marshal(request)
	if err != nil {
		return err
	}
	answer, err := conn.RequestWithContext(ctx, subject, data)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(answer.Data, response); err != nil {
		return err
	}
	return response.ToError()
}

// retry calls attempt until it succeeds, ctx ends or the node stops.
func (m *Mesh) retry(ctx context.Context, action string, attempt func() error) error {
	for {
		obstacle := attempt()
		if obstacle == nil {
			return nil
		}
		select {
		case <-time.After(retryInterval):
		case <-ctx.Done():
			return fmt.Errorf("%s: %v: %w", action, obstacle, ctx.Err())
		case <-m.ctx.Done():
			return fmt.Errorf("%s: %v: %w", action, obstacle, errClosed)
		}
	}
}
