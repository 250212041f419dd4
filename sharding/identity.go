// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"io/fs"
	"slices"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ID is the identity of a point: the same on every machine and in every
// release that writes the same version into the hash.
type ID [16]byte

// String is 32 hexadecimal digits.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// The versions of the encodings. Changing one reruns every finished task of
// every user.
const (
	identityVersion = "volley.identity.v1"
	paramsVersion   = "volley.params.v1"
)

// JobIdentity covers what all tasks of a job share: the command words or the
// run line as templates, the environment of the job, the working directory if
// the job names one (its tasks leave their work there), the declared inputs by
// path and content, the ranks, whether it is a warm program, the checkpoint of
// another job that it starts from, its container image, the names of its outputs, and
// which parameters are set in configuration files.
// It does not cover how tasks run: queue, resources, retries, limits.
func JobIdentity(spec *volleyv1.JobSpec) ID { return truncateToID(jobDigest(spec)) }

func jobDigest(spec *volleyv1.JobSpec) [sha256.Size]byte {
	b := appendField(nil, identityVersion)
	b = append(b, 'c')
	b = binary.AppendUvarint(b, uint64(len(spec.GetCommand())))
	for _, word := range spec.GetCommand() {
		b = appendField(b, word)
	}
	b = append(b, 'r')
	b = appendField(b, spec.GetRun())
	b = append(b, 'w')
	b = appendField(b, spec.GetWorkdir())

	b = appendEnv(append(b, 'e'), IdentityEnv(spec))
	inputs := slices.DeleteFunc(slices.Clone(spec.GetInputs()), func(in *volleyv1.Input) bool {
		return IsEmptyDir(in) || in.GetRole() == volleyv1.InputRole_INPUT_ROLE_EXTRA
	})
	slices.SortStableFunc(inputs, func(a, b *volleyv1.Input) int { return cmp.Compare(a.GetPath(), b.GetPath()) })
	b = append(b, 'i')
	b = binary.AppendUvarint(b, uint64(len(inputs)))
	for _, in := range inputs {
		b = appendField(b, in.GetPath())
		b = appendField(b, InputIdentity(in))
	}
	if m := spec.GetMultiNode(); m != nil {
		b = appendRanks(b, m)
	}
	if m := spec.GetSpace().GetMap(); m.GetServeLines() { // the program gets its records another way
		b = append(b, 'l')
	} else if m.GetServe() {
		b = append(b, 's')
	}
	b = appendOutputs(b, spec)
	if m := spec.GetMetric(); m.GetPattern() != "" { // it decides what the result holds
		b = appendField(appendField(append(b, 'p'), m.GetPattern()), m.GetName())
	}
	if from := spec.GetCheckpoint().GetFrom(); from != "" {
		b = appendField(append(b, 'k'), from)
		if spec.GetCheckpoint().GetMatchIndex() {
			b = append(b, 'X')
		}
		for _, name := range spec.GetCheckpoint().GetMatchParams() {
			b = appendField(append(b, 'M'), name)
		}
	}
	if agent := spec.GetSpace().GetSweep().GetWandb(); agent != nil { // the program gets its parameters another way
		b = binary.AppendUvarint(append(b, 'W'), uint64(len(agent.GetGroups())))
		for _, group := range agent.GetGroups() {
			b = appendField(b, group)
		}
	}
	b = appendConfigFiles(b, spec.GetSpace().GetSweep().GetConfigFiles())
	if spec.GetLoginEnv() {
		b = append(b, 'L')
	}
	if e := spec.GetEnvironment(); e.GetChosen() {
		b = appendField(append(b, 'E'), EnvironmentIdentity(e).String())
	}
	if c := spec.GetContainer(); c != nil {
		b = appendContainer(append(b, 'o'), c)
	}
	return sha256.Sum256(b)
}

// appendConfigFiles encodes which parameters are set in which file, whatever their order. It appends nothing for no files.
func appendConfigFiles(b []byte, configs []*volleyv1.ConfigFile) []byte {
	byPath := func(a, b *volleyv1.ConfigFile) int { return cmp.Compare(a.GetPath(), b.GetPath()) }
	for _, config := range slices.SortedFunc(slices.Values(configs), byPath) {
		b = binary.AppendUvarint(appendField(append(b, 'C'), config.GetPath()), uint64(len(config.GetParams())))
		for _, name := range slices.Sorted(slices.Values(config.GetParams())) {
			b = appendField(b, name)
		}
	}
	return b
}

// appendContainer encodes the files that tasks see, and how they are started there. It leaves out the
// image's name, which may change for the same content, and sizes, which are resources.
func appendContainer(b []byte, c *volleyv1.Container) []byte {
	b = appendField(b, c.GetImage().GetDigest())
	b = binary.AppendUvarint(b, uint64(len(c.GetEntrypoint())))
	for _, word := range c.GetEntrypoint() {
		b = appendField(b, word)
	}
	b = appendField(appendField(b, c.GetUser()), c.GetDirectory())
	b = binary.AppendUvarint(b, uint64(len(c.GetMounts())))
	for _, m := range c.GetMounts() {
		access := byte('w')
		if m.GetReadOnly() {
			access = 'r'
		}
		b = append(appendField(appendField(b, m.GetSource()), m.GetTarget()), access)
	}
	return b
}

// IsEmptyDir reports whether an input is an empty directory. It only exists for
// tasks to write to, and is not part of the job's identity.
func IsEmptyDir(in *volleyv1.Input) bool { return in.GetDirectory() && in.GetExternal() == "" }

// IsOutside reports whether an input is outside the project, where tasks open
// it by its absolute path. Its Path is that path without the first slash. It is
// a file, or a directory with an identity; one without is a link such as data
// -> /data, which tasks need in their directory.
func IsOutside(in *volleyv1.Input) bool {
	return (!in.GetDirectory() || len(in.GetIdentity()) > 0) && in.GetExternal() != "" && in.GetExternal() == "/"+in.GetPath()
}

// InputName returns the name of an input for messages: its path in the project,
// or its absolute path if it is outside.
func InputName(in *volleyv1.Input) string {
	if IsOutside(in) {
		return in.GetExternal()
	}
	return in.GetPath()
}

// InputIdentity returns the bytes that stand for an input in JobIdentity.
func InputIdentity(in *volleyv1.Input) []byte {
	if id := in.GetIdentity(); len(id) > 0 {
		return id
	}
	return in.GetDigest()
}

// DayVariable has the business day of a flow or of a run of a schedule, as YYYY-MM-DD.
const DayVariable = "VOLLEY_DAY"

// IdentityEnv returns the variables that are part of JobIdentity.
func IdentityEnv(spec *volleyv1.JobSpec) []*volleyv1.EnvVar {
	env := spec.GetEnv()
	i := slices.IndexFunc(env, func(v *volleyv1.EnvVar) bool { return v.GetName() == DayVariable })
	if i < 0 || spec.GetProvenance().GetDayCounts() {
		return env
	}
	return slices.Concat(env[:i], env[i+1:])
}

// appendEnv sorts by name: the order of the file is not part of what the task
// sees. Stable, since of two variables with one name the last counts.
func appendEnv(b []byte, list []*volleyv1.EnvVar) []byte {
	env := slices.Clone(list)
	slices.SortStableFunc(env, func(a, b *volleyv1.EnvVar) int { return cmp.Compare(a.GetName(), b.GetName()) })
	b = binary.AppendUvarint(b, uint64(len(env)))
	for _, v := range env {
		b = appendField(b, v.GetName())
		b = appendField(b, v.GetValue())
	}
	return b
}

// RanksForReuse returns the multi_node of a job for a comparison with that of another. If either has auto_share_files, it
// takes the other's share_files where that changes no result: each rank is alone on its node, and there are neither named
// outputs nor checkpoints to unite.
func RanksForReuse(spec, other *volleyv1.JobSpec) *volleyv1.MultiNode {
	m := spec.GetMultiNode()
	isAuto := m.GetAutoShareFiles() || other.GetMultiNode().GetAutoShareFiles()
	isIndifferent := isAuto && !hasFilesToShare(spec) && !hasFilesToShare(other)
	if m == nil || !isIndifferent {
		return m
	}
	m = proto.CloneOf(m)
	m.ShareFiles = other.GetMultiNode().GetShareFiles()
	return m
}

func hasFilesToShare(spec *volleyv1.JobSpec) bool {
	return RanksPerNode(spec.GetMultiNode()) > 1 || len(spec.GetOutputs().GetFiles()) > 0 || spec.GetCheckpoint() != nil
}

// HaveSameRanks reports whether the multi_node of two jobs differs in nothing that counts for reuse.
func HaveSameRanks(a, b *volleyv1.JobSpec) bool {
	return JobIdentity(&volleyv1.JobSpec{MultiNode: RanksForReuse(a, b)}) == JobIdentity(&volleyv1.JobSpec{MultiNode: b.GetMultiNode()})
}

// appendRanks encodes what the ranks of a multi-node job can observe: their
// number, the main node, and what each runs.
func appendRanks(b []byte, m *volleyv1.MultiNode) []byte {
	b = append(b, 'n')
	end := m.GetEnd()
	if end == volleyv1.GangEnd_GANG_END_UNSPECIFIED {
		end = volleyv1.GangEnd_GANG_END_ALL
	}
	slurm := uint64(0)
	if m.GetSlurmEnv() {
		slurm = 1
	}
	for _, v := range []uint64{
		uint64(m.GetNodes()), uint64(m.GetMinNodes()), RanksPerNode(m), uint64(m.GetMainNode()), uint64(end), slurm, uint64(len(m.GetGroups())),
	} {
		b = binary.AppendUvarint(b, v)
	}
	for _, g := range m.GetGroups() {
		b = binary.AppendUvarint(b, uint64(g.GetFirst()))
		b = binary.AppendUvarint(b, uint64(g.GetCount()))
		b = binary.AppendUvarint(b, uint64(len(g.GetCommand())))
		for _, word := range g.GetCommand() {
			b = appendField(b, word)
		}
		b = appendField(b, g.GetRun())
		b = appendEnv(b, g.GetEnv())
		only := byte(0)
		if g.GetHostOnly() {
			only = 1
		}
		b = append(b, only)
	}
	if m.GetShareFiles() {
		b = append(b, 'F')
	}
	return b
}

// ParamsIdentity covers the parameters of a point. Two tasks do the same work
// if both JobIdentity and ParamsIdentity are equal. If only ParamsIdentity
// matches an earlier task, the point counts as changed, not as added.
func ParamsIdentity(p Point) ID {
	var buf [512]byte
	b := appendField(buf[:0], paramsVersion)
	return truncateToID(sha256.Sum256(appendParams(append(b, 'p'), p)))
}

func truncateToID(sum [sha256.Size]byte) ID { return ID(sum[:len(ID{})]) }

// appendParams encodes the parameters that p has, sorted by name: count, then
// name, kind and value of each. Every variable part has its length before
// it, so no two points share an encoding.
func appendParams(b []byte, p Point) []byte {
	b = binary.AppendUvarint(b, uint64(p.Len()))
	if p.names == nil {
		return b
	}
	for _, i := range p.names.sorted {
		v := p.values[i]
		if !v.Present() {
			continue
		}
		b = appendField(b, p.names.written(i))
		if v.kind != KindString && v.str != "" { // a task can tell 0.10 from 0.1
			b = appendField(append(b, 'w'), v.str)
			continue
		}
		if v.isJSON {
			b = appendField(append(b, 'j'), v.str)
			continue
		}
		switch v = v.Canonical(); v.kind {
		case KindString:
			b = appendField(append(b, 's'), v.str)
		case KindInt:
			b = binary.LittleEndian.AppendUint64(append(b, 'i'), v.bits)
		case KindFloat:
			b = binary.LittleEndian.AppendUint64(append(b, 'f'), v.bits)
		case KindBool:
			b = append(b, 'b', byte(v.bits))
		}
	}
	return b
}

func appendField[T string | []byte](b []byte, field T) []byte {
	b = binary.AppendUvarint(b, uint64(len(field)))
	return append(b, field...)
}

// Place is the position of a task among the tasks of its job.
type Place struct {
	// The own index of the task, the number of tasks, and the number of its first record.
	Index, Size, First uint64
}

// At returns id extended by the parts of the task's Place that use names, or id
// itself if it names none.
func (id ID) At(use *volleyv1.PlaceUse, at Place) ID {
	if !use.GetIndex() && !use.GetSize() && !use.GetFirst() {
		return id
	}
	var buf [64]byte
	b := append(buf[:0], id[:]...)
	for _, part := range []struct {
		used  bool
		kind  byte
		value uint64
	}{{use.GetIndex(), 'i', at.Index}, {use.GetSize(), 's', at.Size}, {use.GetFirst(), 'f', at.First}} {
		if part.used {
			b = binary.LittleEndian.AppendUint64(append(b, part.kind), part.value)
		}
	}
	return truncateToID(sha256.Sum256(b))
}

// ChangedInput is part of a worker's remark on a task that succeeded although an input
// differed from what was submitted. The result counts for this job, but no later job reuses
// it.
const ChangedInput = "the next run repeats this task"

// LargeDigest returns the digest of an input that is too large to read: that of its name,
// size and modification time.
func LargeDigest(name string, info fs.FileInfo) []byte {
	h := sha256.New()
	h.Write([]byte("volley external 1\x00" + name + "\x00"))
	_ = binary.Write(h, binary.BigEndian, [2]int64{info.Size(), info.ModTime().UnixNano()}) // a hash never fails
	return h.Sum(nil)
}

// TracksRecords reports whether the records of a map with Map.data succeed, fail and are reused one by one,
// even in shards. If not, a shard stays whole and in its place: the job reads its position, which may name the
// files that it writes; or outputs, a checkpoint or a dependency belongs to it.
func TracksRecords(spec *volleyv1.JobSpec) bool {
	use := PlaceUseOf(spec)
	if spec.GetSpace().GetMap().GetData() == nil || use.GetIndex() || use.GetSize() || use.GetFirst() || spec.GetCheckpoint() != nil {
		return false
	}
	if len(spec.GetOutputs().GetFiles()) > 0 && !HasRecordOutputs(spec) {
		return false
	}
	for _, d := range spec.GetDependsOn() {
		if t := d.GetType(); t == volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N || t == volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL {
			return false
		}
	}
	return true
}
