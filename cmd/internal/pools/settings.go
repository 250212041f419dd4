// SPDX-License-Identifier: Apache-2.0

package pools

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/plainerror"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Kinds lists the providers.
const Kinds = "ssh, slurm, pbs, kubernetes, ec2 or command"

func invalidf(format string, args ...any) error {
	return &client.Error{Kind: client.Invalid, Msg: fmt.Sprintf(format, args...)}
}

// KindOf returns one of Kinds, or "" for no provider.
func KindOf(p *volleyv1.Provider) string {
	m := p.ProtoReflect()
	if field := m.WhichOneof(m.Descriptor().Oneofs().ByName("kind")); field != nil {
		return string(field.Name())
	}
	return ""
}

// newProvider returns nil for an unknown kind.
func newProvider(kind string) *volleyv1.Provider {
	p := &volleyv1.Provider{}
	name := strings.Replace(strings.ToLower(kind), "k8s", "kubernetes", 1)
	field := p.ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields().ByName(protoreflect.Name(name))
	if field == nil {
		return nil
	}
	p.ProtoReflect().Mutable(field)
	return p
}

// Flags are the settings of provider and scaling on a command line.
type Flags struct {
	set    *pflag.FlagSet
	values map[string][]string // by flag
}

// AddFlags adds them to a set, which the caller parses.
func AddFlags(set *pflag.FlagSet) *Flags {
	f := &Flags{set: set, values: map[string][]string{}}
	for _, s := range listSettings() {
		set.Func(s.flag, strings.TrimPrefix(s.kind+": "+s.usage, ": "), func(value string) error {
			f.values[s.flag] = append(f.values[s.flag], value)
			return nil
		})
	}
	return f
}

// Given reports whether there is any setting.
func (f *Flags) Given() bool { return len(f.values) > 0 || f.set.ArgsLenAtDash() >= 0 }

// Args returns the arguments before "--".
func (f *Flags) Args() []string {
	if dash := f.set.ArgsLenAtDash(); dash >= 0 {
		return f.set.Args()[:dash]
	}
	return f.set.Args()
}

// NewPool returns a pool without a name. kind may end in :HOSTS.
func (f *Flags) NewPool(kind string, hosts []string) (*volleyv1.Pool, error) {
	kind, first, _ := strings.Cut(kind, ":")
	if first != "" {
		hosts = append([]string{first}, hosts...)
	}
	pool := &volleyv1.Pool{Provider: newProvider(kind)}
	switch {
	case pool.Provider == nil:
		return nil, invalidf("provider %q: want %s", kind, Kinds)
	case pool.Provider.GetSsh() != nil:
		f.values["hosts"] = append(f.values["hosts"], hosts...)
		if len(f.values["hosts"]) == 0 {
			return nil, invalidf("ssh needs hosts, as in ssh:gpu1,gpu2 or ssh:@hosts.txt")
		}
	case len(hosts) > 0:
		return nil, invalidf("%s takes no argument %q; %s", kind, hosts[0], usageHintFor(kind))
	}
	return pool, f.Apply(pool)
}

const optionsHint = "options of ssh, sbatch or qsub follow --, as in `slurm --max 4 -- -p gpu`"

// usageHintFor follows an error about a flag or an argument of a provider.
func usageHintFor(kind string) string {
	if newProvider(kind).GetEc2() != nil {
		return "write it as in `ec2 --region eu-west-1 --instance-types g5.xlarge --market spot`, and choose a profile with AWS_PROFILE; `volley pool create --help` lists all flags"
	}
	return optionsHint
}

// ExplainFlagError says where the options of other programs belong.
func ExplainFlagError(err error) error {
	return invalidf("%s; %s", plainerror.Describe(err), optionsHint)
}

// Apply changes the settings that were given, and keeps the others.
func (f *Flags) Apply(pool *volleyv1.Pool) error {
	p, kind := pool.GetProvider(), KindOf(pool.GetProvider())
	if kind == "" {
		return invalidf("pool %s starts no machines: see `volley pool create`", pool.GetName())
	}
	pool.Scaling, p.Size = cmp.Or(pool.Scaling, &volleyv1.Scaling{}), cmp.Or(p.Size, &volleyv1.Resources{})
	for _, s := range listSettings() {
		values := f.values[s.flag]
		if len(values) == 0 {
			continue
		}
		if s.kind != "" && s.kind != kind {
			return invalidf("--%s is for %s, not %s", s.flag, s.kind, kind)
		}
		if err := s.field(p, pool.Scaling)(values); err != nil {
			return invalidf("--%s %q: %s", s.flag, strings.Join(values, " "), plainerror.Describe(err))
		}
	}
	if proto.Size(p.Size) == 0 {
		p.Size = nil
	}
	switch dash, pilot := f.set.ArgsLenAtDash(), cmp.Or(p.GetSlurm(), p.GetPbs()); {
	case dash < 0:
	case pilot != nil:
		pilot.Options = f.set.Args()[dash:]
	case p.GetSsh() != nil:
		p.GetSsh().Options = f.set.Args()[dash:]
	default:
		return invalidf("%s takes no options after --", kind)
	}
	return nil
}
