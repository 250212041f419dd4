// SPDX-License-Identifier: Apache-2.0

package pools

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/cmd/internal/plainerror"
	"github.com/volley-batch/volley/embedded"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ParseTarget reads where to run: a provider with its flags, or the name of a pool, which is then all that the result has.
func ParseTarget(text string) (*volleyv1.Pool, error) {
	words, err := splitWords(text)
	if err != nil {
		return nil, err
	}
	if len(words) == 0 || words[0] == "" {
		return nil, invalidf("it is empty: want the name of a pool, or %s", Kinds)
	}
	if len(words) == 1 && !strings.Contains(words[0], ":") && newProvider(words[0]) == nil {
		return &volleyv1.Pool{Name: words[0]}, nil
	}
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	set.SetOutput(io.Discard)
	flags := AddFlags(set)
	set.BoolP("yes", "y", false, "") // for SaysYes
	if err := set.Parse(words[1:]); err != nil {
		return nil, invalidf("%s; %s", plainerror.Describe(err), usageHintFor(words[0]))
	}
	login := LoginNode(text)
	if strings.Contains(login, ",") {
		return nil, invalidf("%s: want one login node", words[0])
	}
	pool, err := flags.NewPool(strings.TrimSuffix(words[0], ":"+login), flags.Args())
	if err != nil {
		return nil, err
	}
	settings, err := proto.MarshalOptions{Deterministic: true}.Marshal(pool)
	pool.Name = fmt.Sprintf("%s%s-%.3x", embedded.RunPoolPrefix, KindOf(pool.Provider), sha256.Sum256(append(settings, login...)))
	pool.SharesHosts = pool.Provider.GetSsh() != nil // not in the name, which earlier versions have given to the same list
	return pool, err
}

// WithHosts returns the pool of `--on ssh:` that has some hosts besides those of target.
func WithHosts(target *volleyv1.Pool, more []string) *volleyv1.Pool {
	if len(more) == 0 {
		return target
	}
	pool := proto.CloneOf(target)
	settings := pool.GetProvider().GetSsh()
	settings.Hosts = append(settings.Hosts, more...)
	prefix := pool.Name[:strings.LastIndex(pool.Name, "-")]
	pool.Name = fmt.Sprintf("%s-%.3x", prefix, sha256.Sum256(fmt.Append(nil, pool.Name, more)))
	return pool
}

// LoginNode returns the LOGIN of a target that begins with slurm:LOGIN or pbs:LOGIN, or is empty.
func LoginNode(target string) string {
	words, _ := splitWords(target) // ParseTarget reports the error
	if kind, login, _ := strings.Cut(cmp.Or(words...), ":"); SharesFiles(newProvider(kind)) {
		return login
	}
	return ""
}

// SaysYes reports whether a target has the flag --yes, which is for callers that can pass only --on.
func SaysYes(target string) bool {
	words, _ := splitWords(target) // ParseTarget reports the error
	return slices.Contains(words, "--yes") || slices.Contains(words, "-y")
}

// SharesFiles reports whether the machines of a provider are known to see the submitter's files.
func SharesFiles(p *volleyv1.Provider) bool { return p.GetSlurm() != nil || p.GetPbs() != nil }

// IsReservedName reports whether ParseTarget has another use for the name of a pool.
func IsReservedName(name string) bool {
	return newProvider(name) != nil || strings.HasPrefix(name, embedded.RunPoolPrefix)
}

// splitWords reads quotes and backslashes as a shell does. It expands nothing: $HOME is that of the machines.
func splitWords(text string) (words []string, _ error) {
	var quote rune
	isEscaped, isInWord := false, false
	for _, r := range text {
		literal := ""
		switch {
		case isEscaped && quote != 0 && !strings.ContainsRune("\"\\$`", r):
			literal, isEscaped = `\`+string(r), false
		case isEscaped && r == '\n':
			isEscaped = false
			continue
		case isEscaped:
			literal, isEscaped = string(r), false
		case r == '\\' && quote != '\'':
			isEscaped = true
			continue
		case r == quote:
			quote = 0
		case quote == 0 && (r == '"' || r == '\''):
			quote = r
		case quote == 0 && unicode.IsSpace(r):
			isInWord = false
			continue
		default:
			literal = string(r)
		}
		if !isInWord {
			words, isInWord = append(words, ""), true
		}
		words[len(words)-1] += literal
	}
	if quote != 0 || isEscaped {
		return nil, invalidf("it ends within quotes, or with a backslash")
	}
	return words, nil
}
