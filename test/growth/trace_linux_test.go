// SPDX-License-Identifier: Apache-2.0

package growth

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A measure is something that is counted.
type measure string

// Calls and reads count if they concern the project, .volley or the user's caches. None on the journal counts.
const (
	fileCalls measure = "file system calls"
	// helperCalls are the file system calls of other programs that Volley starts for itself, such as git.
	helperCalls measure = "file system calls of helpers"
	syncs       measure = "syncs"
	bytesRead   measure = "bytes read"
	// contentRead is the part of bytesRead that comes from the user's own files.
	contentRead measure = "bytes read from the project"
	bytesHashed measure = "bytes hashed"
	stateBytes  measure = "bytes of state"
)

type counts map[measure]float64

// straceFlags give each thread a file, named by its number, with the paths of descriptors and the variables of new programs.
var straceFlags = []string{
	"-ff", "-y", "-qq", "--seccomp-bpf", "-s", "16", "-e", "abbrev=!execve", "-e", "signal=none", "-e", "trace=%file,%desc,%process,sync,msync",
}

var (
	startingCalls = []string{"clone", "clone3", "fork", "vfork"}
	syncingCalls  = []string{"fsync", "fdatasync", "sync", "syncfs", "sync_file_range", "msync"}
	// readingCalls return a number of bytes. The value is the place of the source among their descriptors.
	readingCalls = map[string]int{"read": 0, "pread64": 0, "readv": 0, "preadv": 0, "preadv2": 0, "copy_file_range": 0, "splice": 0, "sendfile": 1}

	descriptorPattern = regexp.MustCompile(`\d<([^>]*)>`)
	hashSizePattern   = regexp.MustCompile(`^2<[^>]*>, "(\d+)", \d+\)`)
)

// call is a system call that has returned.
type call struct {
	name, args string
	// result is -1 after an error.
	result int64
}

// isOnJournal is true for the log, the snapshots, and the events that are saved with a snapshot.
func (c call) isOnJournal() bool {
	return strings.Contains(c.args, journalDir) || strings.Contains(c.args, eventsDir)
}

// source returns the file whose content the call has read or mapped, and how much of it.
func (c call) source() (path string, size int64) {
	place, reads := readingCalls[c.name]
	switch {
	case reads:
		size = max(c.result, 0)
	case c.name == "mmap":
		size, _ = strconv.ParseInt(strings.Split(c.args, ", ")[1], 10, 64)
	default:
		return "", 0
	}
	if descriptors := descriptorPattern.FindAllStringSubmatch(c.args, place+1); len(descriptors) > place {
		path = descriptors[place][1]
	}
	return path, size
}

// trace has the calls of each thread, by its number.
type trace map[int64][]call

func readTrace(t *testing.T, dir string) trace {
	t.Helper()
	files, err := os.ReadDir(dir)
	must(t, err)
	threads := trace{}
	for _, file := range files {
		thread, err := strconv.ParseInt(strings.TrimPrefix(filepath.Ext(file.Name()), "."), 10, 64)
		must(t, err)
		text, err := os.ReadFile(filepath.Join(dir, file.Name()))
		must(t, err)
		threads[thread] = parseCalls(string(text))
	}
	return threads
}

func parseCalls(text string) (calls []call) {
	for line := range strings.Lines(text) {
		end := strings.LastIndex(line, " = ")
		if end < 0 {
			continue // the thread has ended in this call
		}
		name, args, _ := strings.Cut(line[:end], "(")
		result, _ := strconv.ParseInt(strings.Fields(line[end:])[1], 10, 64) // 0 for an address or a descriptor
		calls = append(calls, call{name, args, result})
	}
	return calls
}

// counter adds up the calls of a trace.
type counter struct {
	trace trace
	// program is the path of volley. The folder root has the folder project and the caches.
	program, root, project string
	counts                 counts
}

func (tr trace) count(program, root, project string) counts {
	c := counter{tr, program, root, project, counts{}}
	isChild := map[int64]bool{}
	for _, calls := range tr {
		for _, call := range calls {
			if slices.Contains(startingCalls, call.name) {
				isChild[call.result] = true
			}
		}
	}
	for thread := range tr {
		if !isChild[thread] {
			c.addThread(thread, fileCalls)
		}
	}
	return c.counts
}

// addThread adds the calls of a thread and of all that it has started, up to the start of a task.
func (c *counter) addThread(thread int64, callsAs measure) {
	for _, call := range c.trace[thread] {
		startsProgram := call.name == "execve" && call.result == 0
		switch {
		case slices.Contains(startingCalls, call.name):
			c.addThread(call.result, callsAs)
		case startsProgram && strings.Contains(call.args, `"VOLLEY_INDEX=`):
			return
		case startsProgram && strings.HasPrefix(call.args, strconv.Quote(c.program)):
			callsAs = fileCalls
		case startsProgram:
			callsAs = helperCalls
		default:
			c.addCall(call, callsAs)
		}
	}
}

func (c *counter) addCall(call call, callsAs measure) {
	if match := hashSizePattern.FindStringSubmatch(call.args); match != nil {
		size, _ := strconv.ParseFloat(match[1], 64)
		c.counts[bytesHashed] += size
	}
	if call.isOnJournal() {
		return
	}
	if slices.Contains(syncingCalls, call.name) {
		c.counts[syncs]++
	}
	// Commands run in the project, and calls such as access do not show the folder in which a path begins.
	hasRelativePath := strings.HasPrefix(call.args, `"`) && !strings.HasPrefix(call.args, `"/`)
	if hasRelativePath || strings.Contains(call.args, c.root) {
		c.counts[callsAs]++
	}
	path, size := call.source()
	if size > 0 && strings.HasPrefix(path, c.root) {
		c.counts[bytesRead] += float64(size)
	}
	if size > 0 && c.isUsersFile(path) {
		c.counts[contentRead] += float64(size)
	}
}

func (c *counter) isUsersFile(path string) bool {
	name, inProject := strings.CutPrefix(path, c.project+"/")
	top, _, _ := strings.Cut(name, "/")
	return inProject && top != ".git" && top != ".volley"
}

func TestTraceIsCounted(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, calls string
		want        counts
	}{
		{"stat", `newfstatat(AT_FDCWD</r/p>, "a", {st_mode=S_IFREG|0644, ...}, 0) = 0`, counts{fileCalls: 1}},
		{"relative path", `access("a", F_OK)      = -1 ENOENT (No such file or directory)`, counts{fileCalls: 1}},
		{"content", `read(3</r/p/a>, "f() = 7"..., 512) = 100`, counts{fileCalls: 1, bytesRead: 100, contentRead: 100}},
		{"failed read", `read(3</r/p/a>, 0x1, 512) = -1 EISDIR (Is a directory)`, counts{fileCalls: 1}},
		{"blob", `pread64(3</r/p/.volley/b>, ""..., 512, 9) = 7`, counts{fileCalls: 1, bytesRead: 7}},
		{"copy", `copy_file_range(3</r/p/a>, NULL, 4</r/p/.volley/b>, NULL, 99, 0) = 5`, counts{fileCalls: 1, bytesRead: 5, contentRead: 5}},
		{"sendfile", `sendfile(4<socket:[1]>, 3</r/cache/a>, NULL, 99) = 5`, counts{fileCalls: 1, bytesRead: 5}},
		{"mapped", `mmap(NULL, 176, PROT_READ, MAP_PRIVATE, 3</r/p/.git/index>, 0) = 0x7f39`, counts{fileCalls: 1, bytesRead: 176}},
		{"elsewhere", `read(3</proc/stat>, ""..., 512) = 100`, counts{}},
		{"sync", `fsync(3</r/p/.volley/b>) = 0`, counts{fileCalls: 1, syncs: 1}},
		{"journal", `fdatasync(3</r/p/.volley/coordinator/journal/raft.db>) = 0`, counts{}},
		{"hash", `write(2<pipe:[5]>, "1400", 4) = 4`, counts{bytesHashed: 1400}},
		{"message", `write(2<pipe:[5]>, "1 task\n", 7) = 7`, counts{}},
		{"thread", `clone(child_stack=0x1, flags=CLONE_THREAD) = 2`, counts{fileCalls: 1}},
		{"helper", `execve("/bin/git", ["git"], ["A=b"]) = 0` + "\nvfork() = 2", counts{helperCalls: 1}},
		{"volley again", `execve("/volley", ["volley"], ["A=b"]) = 0` + "\nvfork() = 2", counts{fileCalls: 1}},
		{"task", `execve("/bin/sh", ["sh"], ["VOLLEY_INDEX=0"]) = 0` + "\nvfork() = 2", counts{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			threads := trace{1: parseCalls(c.calls)}
			if strings.HasSuffix(c.calls, "= 2") {
				threads[2] = parseCalls(`unlink("/r/p/a") = 0`)
			}
			if diff := cmp.Diff(c.want, threads.count("/volley", "/r", "/r/p")); diff != "" {
				t.Errorf("counts (-want +got):\n%s", diff)
			}
		})
	}
}
