// SPDX-License-Identifier: Apache-2.0

package top

import (
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func sharedLab() *Snapshot {
	s := lab()
	s.Shares = []*volleyv1.ShareInfo{
		{User: "idle", Cpu: &volleyv1.ShareUse{Ratio: 0.2}},
		{Group: "vision", Jobs: 3, RunningTasks: 4},
		{User: "ann", Group: "vision", Jobs: 3, RunningTasks: 4, Gpu: &volleyv1.ShareUse{Ratio: 3.1, Position: 2, WaitingTasks: 1200}},
		{User: "bob\x1b[2J", Jobs: 1, Cpu: &volleyv1.ShareUse{Position: 1, WaitingTasks: 2}},
	}
	for n := range 5 {
		s.Shares = append(s.Shares, &volleyv1.ShareInfo{User: fmt.Sprint("u", n), Jobs: 1, RunningTasks: uint64(n), Cpu: &volleyv1.ShareUse{Ratio: 0.5}})
	}
	return s
}

func TestUsers(t *testing.T) {
	t.Parallel()
	start(t, sharedLab(), 100, 30, Options{}).golden("users")
	for height := range 30 { // start checks that the frame fits
		frame := start(t, sharedLab(), 30, height, Options{}).frame()
		if got, want := strings.Contains(frame, "USER"), height >= 20; got != want {
			t.Errorf("%d lines: the users are drawn: %v, want %v", height, got, want)
		}
	}
}

func TestUsersOnce(t *testing.T) {
	t.Parallel()
	printed := func(s *Snapshot) string {
		var b strings.Builder
		if err := Once(&b, s, render.Style{}, 0, begin); err != nil {
			t.Fatal(err)
		}
		return b.String()
	}
	s := sharedLab()
	if got := printed(s); !strings.Contains(got, "ann @vision") || !strings.Contains(got, "u0") || strings.Contains(got, "\x1b") {
		t.Errorf("seven users:\n%s", got)
	}
	s.Shares = s.Shares[:3]
	if got, want := printed(s), printed(lab()); got != want {
		t.Errorf("one user with jobs:\n%s\nwant no table of users:\n%s", got, want)
	}
}
