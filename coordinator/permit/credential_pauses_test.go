// SPDX-License-Identifier: Apache-2.0

package permit

import (
	"strconv"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func perCredential() *volleyv1.Limit {
	l := perSecond("hub", 100)
	l.PausePerCredential = true
	return l
}

func (o *one) refuseScope(credential, resource string) {
	scope := &volleyv1.PauseScope{Credential: credential, Resource: resource}
	o.say(1, &volleyv1.PermitRequest{Signals: []*volleyv1.LimitSignal{{Limit: "hub", Refusals: 1, HoldMs: 600_000, Scope: scope}}})
}

// wantScope asks as another worker than the one that was refused.
func (o *one) wantScope(credential, resource string) uint64 {
	o.id++
	scope := &volleyv1.PauseScope{Credential: credential, Resource: resource}
	o.say(2, &volleyv1.PermitRequest{Wants: []*volleyv1.PermitWant{{Id: o.id, Job: 1, Limits: []*volleyv1.LimitUse{of("hub")}, Scope: scope}}})
	o.pass(time.Second)
	return o.id
}

func TestPauseOfOneCredential(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*one){
		"time":         func(o *one) { o.skip(10 * time.Minute) },
		"resume":       func(o *one) { o.a.Resume("hub") },
		"switched off": func(o *one) { o.a.Set(perSecond("hub", 100)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOne(t, perCredential())
			o.refuseScope("aa", "search")
			o.lead("another clock", perCredential())
			held := o.wantScope("aa", "search")
			o.say(2, &volleyv1.PermitRequest{Cancelled: []uint64{o.wantScope("aa", "search")}})
			o.a.Set(perCredential())
			others := o.given(o.wantScope("aa", "core")) + o.given(o.wantScope("bb", "search"))
			m := o.infoOf("hub")
			if others != 2 || m.GetWaiting() != 1 || m.GetPausedKeys()[0].GetKey() != "the search quota of credential aa" {
				t.Errorf("%d of 2 other requests are served: %v", others, m)
			}
			end(o)
			o.pass(3 * time.Second)
			if o.given(held) != 1 || o.a.Busy() || len(o.ledger["hub"].GetCredentialPauses()) > 0 {
				t.Errorf("after the pause: %v", o.infoOf("hub"))
			}
		})
	}
}

func TestTooManyCredentialsPauseAll(t *testing.T) {
	t.Parallel()
	o := newOne(t, perCredential())
	for i := range maxCredentialPauses {
		o.refuseScope(strconv.Itoa(i), "")
	}
	if m := o.infoOf("hub"); m.GetHoldMs() > 0 || m.GetPaceMilli() != fullPace {
		t.Error("other credentials are held or slowed down")
	}
	o.refuseScope("one more", "")
	if o.infoOf("hub").GetHoldMs() == 0 {
		t.Error("a refusal has paused nothing")
	}
}
