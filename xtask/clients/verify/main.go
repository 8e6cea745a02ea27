// The client program of `ottla verify --client` for franz-go. jepsen/runner/README.md describes the
// requests and responses.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
)

type request struct {
	ID      uint64 `json:"id"`
	Session uint64 `json:"session"`
	Op      string `json:"op"`

	Bootstrap       []string `json:"bootstrap"`
	CommandConfig   string   `json:"command_config"`
	Acks            string   `json:"acks"`
	ReadCommitted   bool     `json:"read_committed"`
	GroupProtocol   string   `json:"group_protocol"`
	TransactionalID string   `json:"transactional_id"`

	Topic      string       `json:"topic"`
	Group      string       `json:"group"`
	Partitions []assignment `json:"partitions"`
	Partition  int32        `json:"partition"`
	Offset     int64        `json:"offset"`
	Key        string       `json:"key"`
	Keys       []string     `json:"keys"`
	Value      string       `json:"value"`
	WaitMs     int64        `json:"wait_ms"`
}

type assignment struct {
	Partition int32  `json:"partition"`
	Offset    *int64 `json:"offset"`
}

type record struct {
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Value     string `json:"value"`
}

type reply struct {
	Offset  *int64            `json:"offset,omitempty"`
	Records []record          `json:"records,omitempty"`
	Configs map[string]string `json:"configs,omitempty"`
}

type response struct {
	ID      uint64 `json:"id"`
	Type    string `json:"type"`
	Value   reply  `json:"value"`
	Error   string `json:"error,omitempty"`
	Refused bool   `json:"refused,omitempty"`
}

// noEffect marks the error of a request that certainly had no effect. Any other is indeterminate.
type noEffect struct{ error }

func (e noEffect) Unwrap() error { return e.error }

func isAny(err error, targets ...error) bool {
	for _, target := range targets {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

func isUnauthorized(err error) bool {
	return isAny(err, kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed,
		kerr.TransactionalIDAuthorizationFailed, kerr.ClusterAuthorizationFailed)
}

func responseTo(r request, value reply, err error) response {
	if err == nil {
		return response{ID: r.ID, Type: "ok", Value: value}
	}
	refused := isUnauthorized(err) || errors.Is(err, kerr.UnsupportedVersion)
	if errors.As(err, new(noEffect)) {
		return response{ID: r.ID, Type: "fail", Error: err.Error(), Refused: refused}
	}
	return response{ID: r.ID, Type: "info", Error: err.Error(), Refused: refused}
}

func main() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var writing sync.Mutex
	respond := func(r request, value reply, err error) {
		writing.Lock()
		defer writing.Unlock()
		if err := output.Encode(responseTo(r, value, err)); err != nil {
			log.Fatalf("writing a response: %v", err)
		}
	}
	sessions := map[uint64]*session{}
	for {
		var r request
		if err := input.Decode(&r); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			log.Fatalf("reading a request: %v", err)
		}
		if r.Op == "open" {
			opened, err := newSession(r)
			if err != nil {
				respond(r, reply{}, noEffect{err})
				continue
			}
			sessions[r.Session] = opened
		}
		s := sessions[r.Session]
		if s == nil {
			respond(r, reply{}, noEffect{errors.New("the session is not open")})
			continue
		}
		if r.Op == "close" {
			delete(sessions, r.Session)
			go func() {
				s.close()
				respond(r, reply{}, nil)
			}()
			continue
		}
		go func() {
			ctx, cancel := context.WithTimeout(s.ctx, deliveryTimeout)
			defer cancel()
			value, err := s.perform(ctx, r)
			respond(r, value, err)
		}()
	}
}
