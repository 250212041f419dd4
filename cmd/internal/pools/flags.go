// SPDX-License-Identifier: Apache-2.0

package pools

import (
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/syntaxerror"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// setting is a flag of a provider or of its scaling.
type setting struct {
	// kind is the only provider that has it, or empty.
	kind, flag, usage string
	// field returns what stores the flag's values in a pool.
	field func(*volleyv1.Provider, *volleyv1.Scaling) setter
}

// A setter gets all values that were given for a flag, at least one.
type setter func(values []string) error

func listSettings() []setting {
	type provider = *volleyv1.Provider
	type scaling = *volleyv1.Scaling
	return []setting{
		{"", "min", "`number` of machines that stay when nothing waits", func(_ provider, s scaling) setter { return setLast(&s.MinMachines, parseCount) }},
		{"", "max", "the largest `number` of machines (default 10, or all SSH hosts)", func(_ provider, s scaling) setter { return setOptional(&s.MaxMachines, parseCount) }},
		{"", "idle", "end a machine after this `duration` without tasks (default 30s)", func(_ provider, s scaling) setter { return setOptional(&s.IdleMs, parseMillis) }},
		{"", "budget", "the `amount` that machines may cost in any 24 hours", func(_ provider, s scaling) setter { return setOptional(&s.BudgetPerDay, parseAmount) }},
		{"ec2", "spot-wait", "`percentage` of its time that a job with checkpoints and no deadline waits for Spot (default 25%, or 0% with --launch-template)", func(_ provider, s scaling) setter { return setOptional(&s.SpotWaitPercent, ParseSpotWait) }},
		{"", "boot-timeout", "`duration` in which a started machine must join (default 10m)", func(_ provider, s scaling) setter { return setLast(&s.BootTimeoutMs, parseMillis) }},
		{"", "launch-rate", "the largest `number` of launches in a minute (default 60)", func(_ provider, s scaling) setter { return setLast(&s.LaunchesPerMinute, parseCount) }},
		{"", "price", "the `amount` that a machine costs in an hour", func(p provider, _ scaling) setter { return setLast(&p.PricePerHour, parseAmount) }},
		{"", "time", "the `duration` that a machine lives at most", func(p provider, _ scaling) setter { return setLast(&p.MaxRuntimeMs, parseMillis) }},
		{"", "machine-cpus", "`number` of CPUs of a machine", func(p provider, _ scaling) setter { return setLast(&p.Size.CpuMilli, parseCPUs) }},
		{"", "machine-memory", "`size` of the memory of a machine", func(p provider, _ scaling) setter { return setLast(&p.Size.MemoryBytes, render.ParseBytes) }},
		{"", "machine-gpus", "`number` of GPUs of a machine", func(p provider, _ scaling) setter { return setLast(&p.Size.Gpu, parseCount) }},
		{"", "disk", "`size` of the disk space that the tasks of a machine need", func(p provider, _ scaling) setter { return setLast(&p.DiskBytes, parseDiskBytes) }},
		{"", "setup", "shell `line` that runs on a machine before its worker (repeatable)", func(p provider, _ scaling) setter { return setLines(&p.Setup) }},
		{"", "worker-arg", "one more `argument` of volley worker (repeatable)", func(p provider, _ scaling) setter { return setEach(&p.WorkerArgs, keepText) }},
		{"", "join", "`list` of HOST[:PORT] at which machines reach the coordinator", func(p provider, _ scaling) setter { return setList(&p.JoinAddrs, parseJoinAddr) }},
		{"", "binary", "`path` of volley for the machines", func(p provider, _ scaling) setter {
			if p.GetEc2() != nil || p.GetKubernetes() != nil { // they share no files with this machine
				return setLast(&p.Binary, keepText)
			}
			return setLast(&p.Binary, parsePath)
		}},
		{"ssh", "hosts", "`list` of hosts, or @FILE", func(p provider, _ scaling) setter { return setHosts(&p.GetSsh().Hosts) }},
		{"command", "start", "shell `command` that starts machines", func(p provider, _ scaling) setter { return setLast(&p.GetCommand().Start, keepText) }},
		{"command", "list", "shell `command` that lists them", func(p provider, _ scaling) setter { return setLast(&p.GetCommand().List, keepText) }},
		{"command", "end", "shell `command` that ends them", func(p provider, _ scaling) setter { return setLast(&p.GetCommand().End, keepText) }},
		{"kubernetes", "kubeconfig", "`file` of the coordinator (default: as kubectl)", func(p provider, _ scaling) setter { return setLast(&p.GetKubernetes().Kubeconfig, parsePath) }},
		{"kubernetes", "kube-context", "`name` of a context in it", func(p provider, _ scaling) setter { return setLast(&p.GetKubernetes().Context, keepText) }},
		{"kubernetes", "namespace", "`name` of the namespace for pods", func(p provider, _ scaling) setter { return setLast(&p.GetKubernetes().Namespace, keepText) }},
		{"kubernetes", "image", "`name` of the image that has volley", func(p provider, _ scaling) setter { return setLast(&p.GetKubernetes().Image, keepText) }},
		{"kubernetes", "pod-template", "`file` with a pod in YAML or JSON", func(p provider, _ scaling) setter { return setLast(&p.GetKubernetes().PodTemplate, readPod) }},
		{"ec2", "region", "`name` of the region", func(p provider, _ scaling) setter { return setLast(&p.GetEc2().Region, keepText) }},
		{"ec2", "launch-template", "`name` or id, optionally with :VERSION", func(p provider, _ scaling) setter { return setLast(&p.GetEc2().LaunchTemplate, keepText) }},
		{"ec2", "ami", "`id` of the AMI, for --on ec2 (default: the current Ubuntu)", func(p provider, _ scaling) setter { return setLast(&p.GetEc2().Ami, keepText) }},
		{"ec2", "ami-user", "`name` of the user who runs the tasks, for --on ec2 (default ubuntu)", func(p provider, _ scaling) setter { return setLast(&p.GetEc2().AmiUser, keepText) }},
		{"ec2", "instance-profile", "`name` or ARN of an existing instance profile, for --on ec2", func(p provider, _ scaling) setter { return setLast(&p.GetEc2().InstanceProfile, keepText) }},
		{"ec2", "coordinator-profile", "`name` or ARN of the coordinator instance's profile (default: --instance-profile)", func(p provider, _ scaling) setter { return setLast(&p.GetEc2().CoordinatorProfile, keepText) }},
		{"ec2", "instance-types", "`list` of types or families", func(p provider, _ scaling) setter { return setList(&p.GetEc2().InstanceTypes, keepText) }},
		{"ec2", "subnets", "`list` of subnets", func(p provider, _ scaling) setter { return setList(&p.GetEc2().Subnets, keepText) }},
		{"ec2", "market", "`kind` of instances: spot, on-demand or both (default both)", func(p provider, _ scaling) setter { return setLast(&p.GetEc2().Market, parseMarket) }},
		{"ec2", "tag", "`KEY=VALUE` for instances, and all else that is created (repeatable)", func(p provider, _ scaling) setter { return setEach(&p.GetEc2().Tags, parsePair) }},
		{"ec2", "on-demand-price", "`TYPE=DOLLARS` in an hour (repeatable)", func(p provider, _ scaling) setter { return setList(&p.GetEc2().OnDemandPrices, parseInstancePrice) }},
	}
}

// IsSetting reports whether pools have a flag of that name.
func IsSetting(flag string) bool {
	return slices.ContainsFunc(listSettings(), func(s setting) bool { return s.flag == flag })
}

// setLast stores the last value. An empty one restores the default.
func setLast[T any](field *T, parse func(string) (T, error)) setter {
	return func(values []string) (err error) {
		*field = *new(T)
		if last := values[len(values)-1]; last != "" {
			*field, err = parse(last)
		}
		return err
	}
}

// setOptional is for bounds. An empty value, as of an unset variable, must not lift one.
func setOptional[T any](field **T, parse func(string) (T, error)) setter {
	return func(values []string) (err error) {
		*field = nil
		if last := values[len(values)-1]; last != "default" {
			*field = new(T)
			**field, err = parse(last)
		}
		return err
	}
}

func setEach[T any](field *[]T, parse func(string) (T, error)) setter {
	return func(values []string) error {
		*field = nil
		for _, text := range slices.DeleteFunc(slices.Clone(values), func(v string) bool { return v == "" }) {
			value, err := parse(text)
			if err != nil {
				return err
			}
			*field = append(*field, value)
		}
		return nil
	}
}

func setList[T any](field *[]T, parse func(string) (T, error)) setter {
	return func(values []string) error { return setEach(field, parse)(splitList(strings.Join(values, ","))) }
}

func setLines(field *string) setter {
	return func(values []string) error {
		*field = strings.Join(values, "\n")
		return nil
	}
}

func splitList(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }

func keepText(text string) (string, error) { return text, nil }

func parseCount[T uint32 | int64](text string) (T, error) {
	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return 0, errors.New("want a whole number from 0")
	}
	return T(n), nil
}

func parseAmount(text string) (float64, error) {
	if n, err := strconv.ParseFloat(text, 64); err == nil && n >= 0 && n <= 1e9 {
		return n, nil
	}
	return 0, errors.New("want a number from 0 to 10^9 without a unit, such as 2.5")
}

func parseCPUs(text string) (milli int64, _ error) {
	n, err := parseAmount(text)
	return int64(math.Round(n * 1000)), err
}

// parseDiskBytes refuses a bare number, which means GiB to EC2 and MiB to Slurm.
func parseDiskBytes(text string) (int64, error) {
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		return 0, errors.New("want a size with its unit, such as 300GiB")
	}
	return render.ParseBytes(text)
}

// parseMillis also takes H:MM:SS, as Slurm and PBS write it.
func parseMillis(text string) (int64, error) {
	if parts := strings.Split(text, ":"); len(parts) == 3 {
		text = strings.Replace(parts[0], "-", "d", 1) + "h" + parts[1] + "m" + parts[2] + "s"
	}
	d, err := jobfile.ParseDuration(text)
	return d.Milliseconds(), err
}

// parseJoinAddr gives a bare host the port 0, which stands for the coordinator's.
func parseJoinAddr(text string) (string, error) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host, port = strings.Trim(text, "[]"), "0"
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil || strings.Contains(host, "/") {
		return "", errors.New("want HOST or HOST:PORT")
	}
	return net.JoinHostPort(host, port), nil
}

// parsePath makes the path of a file here absolute. Any other is the coordinator's or the machines'.
func parsePath(text string) (string, error) {
	if info, err := os.Stat(text); err == nil && !info.IsDir() {
		return filepath.Abs(text)
	}
	return text, nil
}

func readPod(path string) (string, error) {
	text, err := readTextFile(path)
	if err != nil {
		return "", err
	}
	if file, err := parser.ParseBytes([]byte(text), 0); err == nil && len(slices.DeleteFunc(file.Docs, func(d *ast.DocumentNode) bool { return d.Body == nil })) != 1 {
		return "", errors.New("want one YAML document, with a pod")
	}
	pod, err := yaml.YAMLToJSON([]byte(text))
	if err != nil {
		return "", syntaxerror.ExplainYAML(text, err)
	}
	return string(pod), nil
}

func parseMarket(text string) (volleyv1.Market, error) {
	at := slices.Index([]string{"both", "spot", "on-demand"}, strings.ReplaceAll(strings.ToLower(text), "_", "-"))
	if at < 0 {
		return 0, errors.New("want spot, on-demand or both")
	}
	return volleyv1.Market(at), nil
}

func parsePair(text string) (*volleyv1.Label, error) {
	key, value, ok := strings.Cut(text, "=")
	if !ok || key == "" {
		return nil, fmt.Errorf("%q is not KEY=VALUE", text)
	}
	return &volleyv1.Label{Key: key, Value: value}, nil
}

func parseInstancePrice(text string) (*volleyv1.InstancePrice, error) {
	pair, err := parsePair(text)
	if err != nil {
		return nil, err
	}
	price, err := parseAmount(pair.GetValue())
	return &volleyv1.InstancePrice{InstanceType: pair.GetKey(), PerHour: price}, err
}
