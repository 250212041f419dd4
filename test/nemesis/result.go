// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"slices"
	"time"
)

// Failover is how long it took after a fault of the leader until a submit was
// acknowledged that was begun after it.
type Failover struct {
	Fault  Fault
	Leader string
	// Cluster: by any coordinator. Client: to an ordinary client that knows all
	// of them, and may have to notice first that the one it talks to is gone.
	Cluster, Client time.Duration
}

// Milliseconds is a duration that reads well in JSON.
type Milliseconds time.Duration

// MarshalJSON writes a number with one digit after the point.
func (m Milliseconds) MarshalJSON() ([]byte, error) {
	return json.Marshal(math.Round(float64(m)/1e5) / 10)
}

// Spread is a summary of durations.
type Spread struct {
	Count int          `json:"count"`
	P50   Milliseconds `json:"p50_ms"`
	P99   Milliseconds `json:"p99_ms"`
	Max   Milliseconds `json:"max_ms"`
}

// spread of durations; p99 is the smallest value that 99 of 100 do not exceed.
func spread(list []time.Duration) Spread {
	if len(list) == 0 {
		return Spread{}
	}
	slices.Sort(list)
	at := func(p float64) Milliseconds {
		return Milliseconds(list[max(0, int(math.Ceil(p*float64(len(list))))-1)])
	}
	return Spread{len(list), at(0.5), at(0.99), Milliseconds(list[len(list)-1])}
}

// Packets of the network of a run.
type Packets struct {
	Passed uint64 `json:"passed"`
	Cut    uint64 `json:"cut"`
	Lost   uint64 `json:"lost"`
}

// Result of a run.
type Result struct {
	Seed    uint64 `json:"seed"`
	Mode    Mode   `json:"mode"`
	Seconds int    `json:"seconds"`
	Lease   string `json:"worker_lease"`
	Machine string `json:"machine"`
	// Load of the machine when the work was done, the average of 5 minutes.
	Load     string `json:"load"`
	Time     string `json:"time"`
	Counts   `json:"counts"`
	Faults   map[Fault]int             `json:"faults"`
	Calls    map[string]map[string]int `json:"calls"`
	Settled  Milliseconds              `json:"settled_after_ms"`
	Packets  Packets                   `json:"packets"`
	Limits   []Use                     `json:"limits,omitempty"`
	Failover []FailoverRecord          `json:"failovers"`
	// Until some coordinator serves, until an ordinary client is served, and what
	// all acknowledged submits took.
	Serving  Spread `json:"serving_again"`
	Clients  Spread `json:"ordinary_client"`
	Submits  Spread `json:"submits"`
	evidence Evidence
	// Violations are broken promises. Empty: it has held.
	Violations []string `json:"violations"`
}

// Use is what has become of one limit.
type Use struct {
	Limit string `json:"limit"`
	Uses  int    `json:"uses"`
	// Most in any window, or at once, of so many that may be.
	Most   int `json:"most"`
	Amount int `json:"amount"`
	// Window in seconds; 0: it is about how many there are at once.
	Window float64 `json:"window_s,omitempty"`
	// Used is which part of a rate was, over all the time. 0: all may be used at once.
	Used float64 `json:"used,omitempty"`
	// Second is how many there were in the fullest second. Two leaders at once would
	// nearly double it, long before a window is full that changes of leaders have cost
	// a part of. Nobody judges it: permits may be used a little late, and then come closer.
	Second int `json:"fullest_second,omitempty"`
	// Late is how many came when the permit was not good any more.
	Late int `json:"late,omitempty"`
}

func (u Use) String() string {
	if u.Window == 0 {
		return fmt.Sprintf("%s: %d uses, %d at once of %d", u.Limit, u.Uses, u.Most, u.Amount)
	}
	s := fmt.Sprintf("%s: %d uses, %d in the fullest window of %gs, of %d", u.Limit, u.Uses, u.Most, u.Window, u.Amount)
	if u.Used > 0 {
		s += fmt.Sprintf("; %.3f of what may be, %d in the fullest second", u.Used, u.Second)
	}
	if u.Late > 0 {
		s += fmt.Sprintf("; %d too late", u.Late)
	}
	return s
}

// FailoverRecord is one failover.
type FailoverRecord struct {
	Fault   Fault        `json:"fault"`
	Leader  string       `json:"leader"`
	Cluster Milliseconds `json:"serving_again_ms"`
	Client  Milliseconds `json:"ordinary_client_ms"`
}

func (r *Result) addFailovers(list []*Failover) {
	var serving, clients []time.Duration
	for _, f := range list {
		if f.Cluster > 0 {
			serving = append(serving, f.Cluster)
		}
		if f.Client > 0 {
			clients = append(clients, f.Client)
		}
		r.Failover = append(r.Failover, FailoverRecord{f.Fault, f.Leader, Milliseconds(f.Cluster), Milliseconds(f.Client)})
	}
	r.Serving, r.Clients = spread(serving), spread(clients)
}

func (r *Result) countCalls(events []Event) {
	begun := map[callID]int64{}
	var took []time.Duration
	for _, e := range events {
		at := e.id()
		if e.End == "" {
			begun[at] = e.At
			continue
		}
		if r.Calls[e.What] == nil {
			r.Calls[e.What] = map[string]int{}
		}
		r.Calls[e.What][e.End]++
		if e.What == "submit" && e.End == endOK {
			took = append(took, time.Duration(e.At-begun[at]))
		}
	}
	r.Submits = spread(took)
}

// Write writes the result to a file.
func (r *Result) Write(path string) error {
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(b, '\n'), 0o644)
}
