// SPDX-License-Identifier: Apache-2.0

package taskproxy

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/net/http/httpproxy"

	"github.com/volley-batch/volley/internal/sys/proxyenv"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/limit"
)

// Job has what the tasks of a job share on this worker.
type Job struct {
	id     string
	limits map[string]string // by host pattern

	mu        sync.Mutex
	authority *limit.Authority  // nil: no task has started
	folder    folder            // made with the authority
	adopted   []folder          // of earlier worker processes
	setups    map[string]*setup // by the values of ownVariables
}

// setup serves the tasks that agree in ownVariables.
type setup struct {
	variables    map[string]string
	ownRootsFile string
	egress       *limit.Egress
}

// Task is a process that is about to start.
type Task struct {
	Env proxyenv.Env
	// Open opens a regular file or a directory as the task sees it, and fails if the task may not read it.
	Open    func(path string) (*os.File, error)
	InImage bool
	// Agent is the user agent of its crawl.
	Agent string
}

func (t *Task) getenv(name string) string {
	value, _ := t.Env.Lookup(name)
	return value
}

// state is what the next worker process needs to serve a running task.
type state struct {
	URL          string           `json:"url"`
	Agent        string           `json:"agent"`
	AuthorityKey []byte           `json:"authorityKey"`
	OwnRootsFile string           `json:"ownRootsFile"`
	NextProxy    httpproxy.Config `json:"nextProxy"`
}

// NewJob returns nil for a job without such hosts.
func NewJob(id string, hosts []*volleyv1.ProxiedHost) *Job {
	if len(hosts) == 0 {
		return nil
	}
	j := &Job{id: id, limits: map[string]string{}, setups: map[string]*setup{}}
	for _, h := range hosts {
		j.limits[h.GetHost()] = h.GetLimit()
	}
	return j
}

// Connect has serve open the task's forward proxy, and points the task's variables at it. The job's folder is made
// in parent. The result is for Restore, and must not be written to a file.
func (j *Job) Connect(p *limit.Proxy, parent string, t *Task, serve func(*limit.Interception) (url string, err error)) ([]byte, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	s, err := j.setupFor(p, parent, t)
	if err != nil {
		return nil, fmt.Errorf("proxy: %w", err)
	}
	key, err := j.authority.PrivateKey()
	if err != nil {
		return nil, fmt.Errorf("proxy: %w", err)
	}
	url, err := serve(&limit.Interception{Limits: j.limits, Agent: t.Agent, Authority: j.authority, Egress: s.egress})
	if err != nil {
		return nil, err
	}
	next := ownProxyOf(t)
	patterns := slices.Sorted(maps.Keys(j.limits))
	variables := proxyVariables(url, next.NoProxy, patterns)
	variables[hostsVariable] = strings.Join(patterns, " ")
	maps.Copy(variables, s.variables)
	proxyenv.Apply(t.Env, variables)
	proxyenv.PrependPythonPath(t.Env, string(j.folder.pythonFolder()))
	return json.Marshal(state{URL: url, Agent: t.Agent, AuthorityKey: key, OwnRootsFile: s.ownRootsFile, NextProxy: next})
}

// Folder returns the directory with the files that Connect has named to tasks.
func (j *Job) Folder() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return string(j.folder)
}

// setupFor is called under mu.
func (j *Job) setupFor(p *limit.Proxy, parent string, t *Task) (*setup, error) {
	key := fmt.Sprintf("%q %v", ownVariables(t), ownProxyOf(t))
	if s := j.setups[key]; s != nil {
		return s, nil
	}
	if j.authority == nil {
		authority, err := limit.NewAuthority()
		if err != nil {
			return nil, err
		}
		j.authority = authority
		j.folder = nameFolder(parent, j.id)
	}
	roots := readRoots(t)
	variables, err := writeClientFiles(j.folder, t, roots, j.authority.CertificatePEM())
	if err != nil {
		return nil, err
	}
	if err := writePythonHook(j.folder.pythonFolder(), j.authority.CertificatePEM()); err != nil {
		return nil, err
	}
	ownRootsFile, err := j.folder.writeFile(".pem", roots.own)
	if err != nil {
		return nil, err
	}
	if len(j.setups) == maxSetups {
		clear(j.setups)
	}
	j.setups[key] = &setup{variables: variables, ownRootsFile: ownRootsFile, egress: limit.NewEgress(p, roots.own, ownProxyOf(t))}
	return j.setups[key], nil
}

// maxSetups bounds the memory of a job in which each task has other variables.
const maxSetups = 64

// Restore returns the interception of a task that an earlier worker process has connected.
func (j *Job) Restore(p *limit.Proxy, encoded []byte) (*limit.Interception, error) {
	var s state
	if err := json.Unmarshal(encoded, &s); err != nil {
		return nil, fmt.Errorf("read the state of the task's proxy: %w", err)
	}
	authority, err := limit.RestoreAuthority(s.AuthorityKey)
	if err != nil {
		return nil, err
	}
	ownRoots, err := os.ReadFile(s.OwnRootsFile)
	if err != nil {
		return nil, fmt.Errorf("read the task's roots: %w", err)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.adopted = append(j.adopted, folder(filepath.Dir(s.OwnRootsFile)))
	return &limit.Interception{Limits: j.limits, Agent: s.Agent, Authority: authority, Egress: limit.NewEgress(p, ownRoots, s.NextProxy), EarlierURL: s.URL}, nil
}

// Close removes the files of a job that has no more tasks. j may be nil.
func (j *Job) Close() {
	if j == nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.folder.remove()
	for _, f := range j.adopted {
		f.remove()
	}
	clear(j.setups)
}
