// SPDX-License-Identifier: Apache-2.0

package detached

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/internal/sys/mirror"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Command is the first argument of the processes on the hosts. An operation follows.
const Command = "detached"

// Each operation prints the greeting, reads a request and writes a reply.
const (
	opConnect  = "connect"  // then carries gRPC
	opReceive  = "receive"  // then receives the state
	opReturn   = "return"   // then sends the state
	opList     = "list"     // replies with the states of the host
	opServe    = "serve"    // stays as the server
	opInvite   = "invite"   // starts opLauncher
	opLauncher = "launcher" // stays as a launcher
)

// greeting tells our output from that of the user's rc files.
const greeting = "\x00volley-detached\n"

const maxMessageBytes = 256 << 20 // a launcher may be sent the program

// request may reach a server of another version: keep the meaning of its fields.
type request struct {
	// Place is that of the state. For opReceive its Dir is only a name.
	Place place
	// Origin is the caller of opReceive or opReturn.
	Origin origin
	// Access admits to the server.
	Access access
	// Pool is where the caller is about to run a job, or nil.
	Pool *Pool
	// Pin keeps the state on the host while the connection lasts.
	Pin bool
	// Stop asks the server to end.
	Stop bool
	// BuildsEnvironment asks for buildEnvironment in place of gRPC, after the Setup of a pool.
	BuildsEnvironment bool
	Setup             string
}

type reply struct {
	Error, Note string
	// IsBusy marks the Error of a Stop.
	IsBusy bool
	// IsGone marks an Error that is ErrStateGone.
	IsGone bool
	// States answers opList and opReceive.
	States []storedState
	// DataFiles answers a Stop. They stay on the host, since the user's machine has the originals.
	DataFiles map[string]bool
	// Socket is the path of the coordinator's unix socket, or empty. A relay on the same machine may use it for gRPC, and
	// then keeps this connection open and silent.
	Socket string
	// Dir is where opReceive puts the state.
	Dir         string
	Invitations []invitation
	// SkippedHosts lack a launcher too, but were invited within invitationPause.
	SkippedHosts []string `json:",omitempty"`
}

// place says where the state of a folder is.
type place struct {
	Host, Dir, Token string
	// IsLoginNode makes the server read the login profile, where a site sets up Slurm and modules.
	IsLoginNode bool
}

// access is the addresses of a server, and a pki.Token of it.
type access struct {
	Addrs []string
	Token string
}

// invitation asks the client to start a launcher.
type invitation struct {
	Pool, Host string
	Access     access
}

// ErrBusy is wrapped by the error for a state that cannot move now.
var ErrBusy = errors.New("the state of this folder cannot move now")

// refusal is an error that the other side has sent, as opposed to one of the connection.
type refusal struct{ reply }

func (r refusal) Error() string { return r.reply.Error }
func (r refusal) Is(target error) bool {
	if r.IsGone {
		return target == ErrStateGone
	}
	return r.IsBusy && target == ErrBusy
}

func writeError(w io.Writer, err error) {
	_ = writeMessage(w, reply{Error: err.Error(), IsBusy: errors.Is(err, ErrBusy), IsGone: errors.Is(err, ErrStateGone)}) // nobody else could be told
}

func writeMessage(w io.Writer, message any) error {
	text, err := json.Marshal(message)
	if err == nil {
		_, err = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...))
	}
	return err
}

// readMessage does not read ahead, since another protocol may follow.
func readMessage(r io.Reader, message any) error {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return err
	}
	if size > maxMessageBytes {
		return fmt.Errorf("a message of %d bytes is too large", size)
	}
	text, err := io.ReadAll(io.LimitReader(r, int64(size)))
	if err != nil {
		return err
	}
	return json.Unmarshal(text, message)
}

func exchange(conn io.ReadWriter, message any) (reply, error) {
	if err := writeMessage(conn, message); err != nil {
		return reply{}, err
	}
	return readReply(conn)
}

func readReply(r io.Reader) (answer reply, err error) {
	err = readMessage(r, &answer)
	if answer.Error != "" {
		err = refusal{answer}
	}
	return answer, err
}

// spliceBytes is the buffer of splice. Large data passes through it, and each read costs a wakeup of two processes.
const spliceBytes = 256 << 10

// splice copies in both directions until one of them ends.
func splice(a, b io.ReadWriter) {
	ended := make(chan struct{}, 2)
	for _, ends := range [][2]io.ReadWriter{{a, b}, {b, a}} {
		go func() {
			_, _ = io.CopyBuffer(struct{ io.Writer }{ends[0]}, struct{ io.Reader }{ends[1]}, make([]byte, spliceBytes)) // both ends notice
			ended <- struct{}{}
		}()
	}
	<-ended
}

// droppedByCoordinatorRE matches the files that a coordinator deletes: snapshots, packs, and those of providers. Any other
// file that the host lacks at a recall has been put into the folder meanwhile, by the user or by a local task, and stays.
var droppedByCoordinatorRE = lazyregexp.New(`^coordinator/(journal/snapshots/.*|blobs/` + blob.PackPrefix + `[A-Z2-7]{26,}|pools/.*)$`)

// stateTree is what moves of a state directory. The logs and working directories of local tasks stay.
func stateTree(dir string) mirror.Tree {
	return mirror.Tree{
		Dir: dir, Include: []string{"coordinator", "worker/objects"}, Exclude: []string{"coordinator/journal/LOCK", "coordinator/journal/LOCK.owner"},
		Immutable: []string{"coordinator/blobs"}, Last: []string{"coordinator/journal"},
		Merge:    []string{"coordinator/blobs"}, // for reply.DataFiles; a coordinator removes what no job needs
		Replaced: blob.PackPrefix,
	}
}

// localStateTree is stateTree on the user's machine.
func localStateTree(dir string) mirror.Tree {
	tree := stateTree(dir)
	tree.MayRemove = droppedByCoordinatorRE.MatchString
	return tree
}
