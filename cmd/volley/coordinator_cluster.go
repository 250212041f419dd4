// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator"
	"github.com/volley-batch/volley/internal/cluster/audit"
	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/cluster/gossip"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/text/render"
)

// Entries in the data directory of a cluster's coordinator, beside the journal.
const (
	identityDir = "identity"
	auditDir    = "audit"
	// memberFile records how the coordinator joined the cluster.
	memberFile = "member.json"
)

// member is the content of memberFile.
type member struct {
	// Seeds are the addresses of coordinators to ask for admission. It is empty on the coordinator
	// that created the cluster.
	Seeds []string `json:"seeds,omitempty"`
	// Founders are the identities that init created, before the journal could record them.
	Founders []founder `json:"founders,omitempty"`
}

// founder is an identity with the fields of its certificate.
type founder struct {
	Role    pki.Role  `json:"role"`
	Name    string    `json:"name"`
	Serial  string    `json:"serial"`
	Issued  time.Time `json:"issued"`
	Expires time.Time `json:"expires"`
}

type enrolOptions struct {
	data, name, advertise, context, join, token string
}

func newCoordinatorInitCommand(a *app) *cobra.Command {
	var o enrolOptions
	c := &cobra.Command{
		Use:   "init --data DIR --advertise ADDR",
		Short: "Set up the first coordinator of a cluster",
		Long: `Create the data directory of a cluster's first coordinator, with the certificate
authority, the gossip key and this coordinator's certificate, and an admin context
for you. It does not start the coordinator.`,
		Example: "  volley coordinator init --data /var/lib/volley --advertise 10.0.0.1:7480\n  volley coordinator --data /var/lib/volley --listen 10.0.0.1:7480",
		Args:    cobra.NoArgs,
		RunE:    func(*cobra.Command, []string) error { return initCluster(a, o) },
	}
	f := c.Flags()
	f.StringVar(&o.data, "data", "", "state `directory` (required)")
	f.StringVar(&o.name, "name", "", "`name` of this coordinator (default: the host name)")
	f.StringVar(&o.advertise, "advertise", defaultListen, "`address` of this coordinator to store in the context")
	f.StringVar(&o.context, "context", "default", "`name` of the context to create")
	return c
}

func (o *enrolOptions) check() error {
	if o.data == "" {
		return usagef("--data is missing: name the directory of the coordinator's state")
	}
	if o.name == "" {
		host, err := os.Hostname()
		if err != nil {
			return usagef("--name is missing, and the host has no name: %w", err)
		}
		o.name = host
	}
	if err := pki.CheckName("--name", o.name); err != nil {
		return usagef("%w", err)
	}
	if exists, err := pki.Exists(filepath.Join(o.data, identityDir)); err != nil || exists {
		if err == nil {
			err = &client.Error{Kind: client.Refused, Msg: o.data + " already belongs to a cluster: start it with `volley coordinator --data " + o.data + " --listen HOST:PORT`, or choose another directory"}
		}
		return err
	}
	if _, err := os.Lstat(filepath.Join(o.data, "journal")); !errors.Is(err, fs.ErrNotExist) {
		return &client.Error{Kind: client.Refused, Msg: o.data + " has the state of a standalone coordinator: choose another directory"}
	}
	return nil
}

func initCluster(a *app, o enrolOptions) error {
	if err := o.check(); err != nil {
		return err
	}
	contexts := credential.Contexts{}
	admin, err := contexts.Path(o.context)
	if err != nil {
		return usagef("--context: %w", err)
	}
	if _, err := contexts.Get(o.context); !errors.Is(err, fs.ErrNotExist) {
		return &client.Error{Kind: client.Refused, Msg: fmt.Sprintf("there is a context %q already: choose another name with --context", o.context)}
	}
	dir := filepath.Join(o.data, identityDir)
	ca, err := pki.CreateCA(dir, pki.NewClusterID())
	if err != nil {
		return err
	}
	if _, err := gossip.CreateKeyring(filepath.Join(o.data, gossip.KeysFile), gossip.NewKey()); err != nil {
		return err
	}
	first, err := ca.Issue(admin, pki.Identity{Role: pki.Admin, Name: pki.FirstAdmin}, 0)
	if err != nil {
		return err
	}
	if err := contexts.Save(credential.Context{Name: o.context, Addr: o.advertise, Cluster: ca.Cluster()}); err != nil {
		return err
	}
	if err := contexts.Use(o.context); err != nil {
		return err
	}
	m := member{Founders: []founder{{Role: first.Role, Name: first.Name, Serial: first.Serial, Issued: first.Issued, Expires: first.NotAfter}}}
	if err := writeMember(o.data, m); err != nil {
		return err
	}
	// Written last, because it marks the directory as a cluster member's.
	if _, err := ca.Issue(dir, pki.Identity{Role: pki.Coordinator, Name: o.name}, 0); err != nil {
		return err
	}
	a.printf("cluster %s with coordinator %s in %s; context %s for you as its admin\n", ca.Cluster(), o.name, o.data, o.context)
	return nil
}

func newCoordinatorJoinCommand(a *app) *cobra.Command {
	var o enrolOptions
	c := &cobra.Command{
		Use:   "join --data DIR --join ADDR --token TOKEN",
		Short: "Set up another coordinator of a cluster",
		Long: `Create the data directory of an additional coordinator, using a token from
"volley token create --role coordinator". It does not start the coordinator; the
leader adds it to the cluster at its first start.`,
		Example: "  volley coordinator join --data /var/lib/volley --join 10.0.0.1:7480 --token volley1.…\n  volley coordinator --data /var/lib/volley --listen 10.0.0.2:7480",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return joinCluster(cmd.Context(), a, o) },
	}
	f := c.Flags()
	f.StringVar(&o.data, "data", "", "state `directory` (required)")
	f.StringVar(&o.name, "name", "", "`name` of this coordinator (default: the host name)")
	f.StringVar(&o.join, "join", "", "`addresses` of coordinators, separated by commas (required)")
	f.StringVar(&o.token, "token", "", "join `token`; - reads it from stdin (required)")
	return c
}

func joinCluster(ctx context.Context, a *app, o enrolOptions) (err error) {
	if o.token == "-" {
		if o.token, err = readToken(a.in); err != nil {
			return err
		}
	}
	switch {
	case o.join == "":
		return usagef("--join is missing: give the address of a coordinator of the cluster")
	case o.token == "":
		return usagef("--token is missing: an admin makes one with `volley token create --role coordinator`")
	}
	if err := o.check(); err != nil {
		return err
	}
	// Stage it elsewhere, so that an interrupted join does not look complete.
	dir := filepath.Join(o.data, identityDir)
	joined, err := client.Join(ctx, client.JoinOptions{
		Addr: o.join, Token: o.token, Name: o.name, Roles: []string{string(pki.Coordinator)}, Dir: dir + ".new",
	})
	if err != nil {
		return err
	}
	if _, err := pki.ImportCA(dir+".new", joined.Authority); err != nil {
		return err
	}
	if len(joined.GossipKeys) > 0 {
		if _, err := gossip.CreateKeyring(filepath.Join(o.data, gossip.KeysFile), joined.GossipKeys...); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	if err := writeMember(o.data, member{Seeds: client.Addrs(o.join)}); err != nil {
		return err
	}
	if err := errors.Join(os.Rename(dir+".new", dir), atomicfile.SyncPath(o.data)); err != nil {
		return fmt.Errorf("join: %w", err)
	}
	a.printf("coordinator %s of cluster %s in %s; start it with `volley coordinator --data %s --listen HOST:PORT`\n", joined.Name, joined.ClusterID, o.data, o.data)
	return nil
}

func writeMember(data string, m member) error {
	b, err := json.Marshal(m)
	if err == nil {
		err = atomicfile.Write(filepath.Join(data, memberFile), append(b, '\n'), 0o600)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", filepath.Join(data, memberFile), err)
	}
	return nil
}

func readMember(data string) (m member, err error) {
	b, err := credential.ReadFile(filepath.Join(data, memberFile), 1<<16)
	if err == nil {
		err = json.Unmarshal(b, &m)
	}
	if err != nil {
		return m, fmt.Errorf("the directory of a coordinator: %w", err)
	}
	return m, nil
}

// loadClusterConfig fills in the cluster settings from the data directory. It returns false for a
// standalone coordinator.
func loadClusterConfig(o coordinatorOptions, c *coordinator.Config) (bool, error) {
	dir := filepath.Join(o.data, identityDir)
	exists, err := pki.Exists(dir)
	if err != nil || !exists {
		return false, err
	}
	m, err := readMember(o.data)
	if err != nil {
		return false, err
	}
	if c.CA, err = pki.LoadCA(dir); err != nil {
		return false, err
	}
	id, err := renewOwnIdentity(c.CA, dir)
	if err != nil {
		return false, err
	}
	if c.TLS, err = pki.OpenDir(dir); err != nil {
		return false, err
	}
	if keys, err := gossip.LoadKeyring(filepath.Join(o.data, gossip.KeysFile)); err == nil {
		c.GossipKeys = keys.Keys
	} else if !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	advertise := o.advertise
	if host, _, _ := net.SplitHostPort(o.listen); advertise == "" {
		if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
			return false, usagef("--listen %s: give --advertise with the address at which others reach this coordinator", o.listen)
		}
	}
	c.Cluster = &coordinator.Cluster{NodeID: id.Name, Advertise: advertise, Join: len(m.Seeds) > 0, Seeds: m.Seeds}
	for _, f := range m.Founders {
		c.Cluster.Founders = append(c.Cluster.Founders, pki.Identity{Role: f.Role, Name: f.Name, Serial: f.Serial, Issued: f.Issued, NotAfter: f.Expires})
	}
	return true, nil
}

// renewOwnIdentity returns this coordinator's certificate, renewed if it is due. It signs with its own
// copy of the authority, because the other coordinators may be down.
func renewOwnIdentity(ca *pki.CA, dir string) (pki.Identity, error) {
	old, err := pki.Read(dir)
	if err != nil {
		return pki.Identity{}, err
	}
	if time.Now().Before(pki.RenewAt(old.Identity, 0)) {
		return old.Identity, nil
	}
	return ca.Issue(dir, pki.Identity{Role: pki.Coordinator, Name: old.Identity.Name}, 0)
}

// renewCertificateLoop keeps this coordinator's certificate fresh until ctx ends.
func renewCertificateLoop(ctx context.Context, ca *pki.CA, dir string, log *slog.Logger) {
	tick := time.NewTicker(10 * time.Minute)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if _, err := renewOwnIdentity(ca, dir); err != nil {
			log.Error("cannot renew the coordinator's certificate", "error", err)
		}
	}
}

// openAudit opens the audit log of a coordinator. keepBytes is as in audit.Options.
func openAudit(c coordinator.Config, keepBytes int64) (*audit.Log, error) {
	return audit.Open(filepath.Join(c.DataDir, auditDir), audit.Options{InnerLocks: []string{coordinator.LockPath(c.DataDir)}, KeepBytes: keepBytes, Logger: c.Logger})
}

// parseAuditSpace returns the bytes of --audit-space; 0: there is no bound.
func parseAuditSpace(text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	bytes, err := render.ParseBytes(text)
	if err != nil {
		return 0, usagef("--audit-space %q: %w", text, err)
	}
	if bytes < audit.MinKeepBytes {
		return 0, usagef("--audit-space %q: want at least %s, or leave it out to keep all", text, render.Bytes(audit.MinKeepBytes))
	}
	return bytes, nil
}
