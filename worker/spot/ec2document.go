// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
)

// ec2Document is a metadata document that may contain notices.
type ec2Document struct {
	path  string
	parse func([]byte) ([]Notice, error)
}

var ec2Documents = []ec2Document{
	{"spot/instance-action", parseAction},
	{"events/recommendations/rebalance", parseRebalance},
	{"events/maintenance/scheduled", parseEvents},
	{"autoscaling/target-lifecycle-state", parseLifecycle},
}

// parseAction reads {"action":"terminate","time":"2026-01-02T15:04:05Z"}. The action may be to stop or
// hibernate too: the effect on tasks is the same.
func parseAction(text []byte) ([]Notice, error) {
	var action struct {
		Action string    `json:"action"`
		Time   time.Time `json:"time"`
	}
	if err := json.Unmarshal(text, &action); err != nil {
		return nil, err
	}
	if action.Action == "" || action.Time.IsZero() {
		return nil, errors.New("action or time is missing")
	}
	return []Notice{{ID: "action", Kind: Preempt, Reason: "interruption: " + action.Action, At: action.Time}}, nil
}

// parseRebalance reads {"noticeTime":"2026-01-02T15:04:05Z"}, the time at which the
// advice was given: it says nothing of an end.
func parseRebalance(text []byte) ([]Notice, error) {
	var advice struct {
		NoticeTime time.Time `json:"noticeTime"`
	}
	if err := json.Unmarshal(text, &advice); err != nil {
		return nil, err
	}
	if advice.NoticeTime.IsZero() {
		return nil, errors.New("noticeTime is missing")
	}
	return []Notice{{ID: "rebalance", Kind: Rebalance, Reason: "rebalance recommendation"}}, nil
}

// parseEvents reads a list of events. Those that are completed or cancelled stay in it
// for a while.
func parseEvents(text []byte) ([]Notice, error) {
	var events []struct {
		Code, Description, State string
		EventID                  string `json:"EventId"`
		NotBefore                string
	}
	if err := json.Unmarshal(text, &events); err != nil {
		return nil, err
	}
	var list []Notice
	for _, e := range events {
		if e.State != "active" {
			continue
		}
		at, err := time.Parse("2 Jan 2006 15:04:05 MST", e.NotBefore)
		if err != nil {
			return nil, fmt.Errorf("event %s: %w", e.EventID, err)
		}
		list = append(list, Notice{ID: e.EventID, Kind: Maintenance, Reason: e.Code + ": " + e.Description, At: at})
	}
	return list, nil
}

// parseLifecycle reads the state that an Auto Scaling group wants: InService, Standby, Terminated,
// Warmed:Stopped and others. It has no time: a lifecycle hook may allow minutes or hours, and without
// one there are seconds.
func parseLifecycle(text []byte) ([]Notice, error) {
	state := strings.TrimSpace(string(text))
	switch state[strings.LastIndexByte(state, ':')+1:] {
	case "Terminated", "Stopped", "Hibernated":
		return []Notice{{ID: "lifecycle", Kind: Preempt, Reason: "Auto Scaling group wants it " + state, ByOwner: true}}, nil
	case "InService", "Standby", "Detached", "Running", "Pending":
		return nil, nil
	}
	return nil, fmt.Errorf("state %.40q is not known", state)
}
