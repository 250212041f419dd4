// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"maps"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// hostRanks is the step on the further nodes of a job, where srun starts ranks beside it. The worker kills those when the
// step ends, so after a SIGTERM it waits for them.
func hostRanks(signals <-chan os.Signal) {
	<-signals
	_ = lockNode(syscall.LOCK_EX).Close() // it may be nil
}

// lockNode locks a file that each task of a multi-node job has for itself. It returns nil if there is none.
func lockNode(how int) *os.File {
	file, err := os.OpenFile(os.Getenv("VOLLEY_HOSTFILE"), os.O_RDWR, 0)
	if err != nil {
		return nil
	}
	_ = syscall.Flock(int(file.Fd()), how) // without locks, ranks only lose their grace
	return file
}

// otherNode is a node of a multi-node job, as the ranks of a step see it whose srun runs on another.
type otherNode struct {
	// env is like description.NodeEnv.
	env  environment
	dir  privateDir
	lock *os.File
}

// enterOtherNode adapts the paths and variables in launch to this node. leave must follow, unless there is an error.
func enterOtherNode(launch *nodeLaunch) (*otherNode, error) {
	t, err := readTaskSetup(os.Environ())
	if err != nil {
		return nil, err
	}
	if err := t.provideTempDir(); err != nil {
		return nil, err
	}
	dir, err := makePrivateDir(os.Getenv("TMPDIR"), t.task.Token[:8]+"-"+strconv.Itoa(os.Getpid()))
	if err != nil {
		return nil, err
	}
	node := &otherNode{env: t.nodeEnv, dir: dir, lock: lockNode(syscall.LOCK_SH)}
	t.nodeEnv[mainHostVariable] = t.task.Nodes[0].ShellHost
	if err = t.provideCommands(dir); err == nil {
		adaptLaunch(launch, t.nodeEnv, t.folders.top, dir)
		t.folders.start = launch.Dir[0]
		err = t.folders.enter()
	}
	if err != nil {
		node.leave()
		return nil, err
	}
	return node, nil
}

func (n *otherNode) leave() {
	n.dir.remove()
	_ = n.lock.Close() // it may be nil
}

// belongsToNode reports whether a variable is one that the worker sets for each node.
func belongsToNode(name string) bool {
	return strings.HasPrefix(name, "VOLLEY_") || strings.HasSuffix(name, "_VISIBLE_DEVICES")
}

// adaptLaunch gives ranks the variables of their own node, with what the script has changed in those of the first. It
// replaces the first node's folders with `top` and dir.
func adaptLaunch(launch *nodeLaunch, own environment, top string, dir privateDir) {
	main := newEnvironment(launch.MainNode.NodeEnv)
	caller := newEnvironment(launch.Env)
	pairs := []string{launch.MainNode.PrivateDir, string(dir), launch.MainNode.TopDir, top}
	for _, name := range []string{"PATH", "TMPDIR"} {
		if main[name] != "" {
			pairs = append([]string{main[name], own[name]}, pairs...)
		}
	}
	paths := strings.NewReplacer(pairs...)

	env := maps.Clone(own)
	for name := range main {
		if _, isKept := caller[name]; !isKept && !belongsToNode(name) {
			delete(env, name)
		}
	}
	for name, value := range caller {
		mainValue, isOfMain := main[name]
		isChanged := !isOfMain || value != mainValue
		if isChanged && !belongsToNode(name) {
			env[name] = paths.Replace(value)
		}
	}
	launch.Env = env.list()
	for _, rank := range launch.Ranks {
		for i, word := range rank.Command {
			rank.Command[i] = paths.Replace(word)
		}
	}
	launch.Dir[0] = movePath(launch.Dir[0], launch.MainNode.TopDir, top)
}
