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
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/cluster/gossip"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/worker"
)

// workerMember is what a worker stores to find its cluster again.
type workerMember struct {
	addr, name    string
	cluster, pool string
}

// joinWorker gives a worker its identity in a cluster and returns the identity's directory, which
// is empty for a loopback coordinator.
func joinWorker(ctx context.Context, a *app, o *workerOptions, dirMode fs.FileMode) (identity string, m workerMember, err error) {
	if o.data == "" {
		if o.join != "" || o.token != "" {
			return "", m, usagef("--join needs --data: the certificate is kept there")
		}
		return "", m, nil
	}
	dir := filepath.Join(o.data, identityDir)
	exists, err := pki.Exists(dir)
	switch {
	case err != nil:
		return "", m, err
	case !exists && o.join == "" && o.token == "":
		return "", m, nil
	case !exists && (o.join == "" || o.token == ""):
		return "", m, usagef("%s has no certificate yet: give --join and --token; an admin makes one with `volley token create --role worker`", o.data)
	case !exists:
		if err := enrolWorker(ctx, a, o, dir, dirMode); err != nil {
			return "", m, err
		}
	}
	c, err := pki.Read(dir)
	if err != nil {
		return "", m, err
	}
	if o.name != "" && o.name != c.Identity.Name {
		return "", m, usagef("--name %s: the certificate in %s is for the node %s", o.name, o.data, c.Identity.Name)
	}
	m.name, m.cluster, m.pool = c.Identity.Name, c.Identity.Cluster, c.Identity.Pool
	path := filepath.Join(o.data, memberFile)
	if o.join != "" {
		// Always store the newest list: coordinators can move.
		if err := writeMember(o.data, member{Seeds: client.Addrs(o.join)}); err != nil {
			return "", m, err
		}
	}
	var known member
	b, err := credential.ReadFile(path, 1<<16)
	if err == nil {
		err = json.Unmarshal(b, &known)
	}
	if err == nil && len(known.Seeds) == 0 {
		err = fmt.Errorf("%s names no coordinator: give --join", path)
	}
	m.addr = strings.Join(known.Seeds, ",")
	return dir, m, err
}

func enrolWorker(ctx context.Context, a *app, o *workerOptions, dir string, dirMode fs.FileMode) error {
	name := o.name
	if name == "" {
		host, err := os.Hostname()
		if err != nil {
			return usagef("--name is missing, and the host has no name: %w", err)
		}
		name = host
	}
	if err := os.MkdirAll(o.data, dirMode); err != nil {
		return fmt.Errorf("worker directory: %w", err)
	}
	request := client.JoinOptions{Addr: o.join, Token: o.token, Launch: o.launch.id, Name: name, Roles: []string{string(pki.Worker)}, Dir: dir}
	var joined *client.Joined
	var err error
	if o.lostExit > 0 {
		joined, o.join, err = joinWithin(ctx, request, time.Duration(o.lostExit), a.serverLogger())
	} else {
		joined, err = client.Join(ctx, request)
	}
	if err != nil {
		return err
	}
	if len(joined.GossipKeys) > 0 {
		// Gossip keys of an earlier membership are useless now.
		path := filepath.Join(o.data, gossip.KeysFile)
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("gossip keys: %w", err)
		}
		if _, err := gossip.CreateKeyring(path, joined.GossipKeys...); err != nil {
			return err
		}
	}
	a.serverLogger().Info("worker joined the cluster", "cluster", joined.ClusterID, "name", joined.Name, "pool", joined.Pool)
	return nil
}

// connectWorker connects to one coordinator, and first renews a certificate that has expired.
func connectWorker(ctx context.Context, to client.Options, log *slog.Logger) (*grpc.ClientConn, error) {
	conn, err := client.Connect(to, worker.DialOptions()...)
	if !errors.Is(err, client.ErrExpired) {
		return conn, err
	}
	if err := client.RenewExpired(ctx, to); err != nil {
		return nil, err
	}
	log.Info("renewed the expired certificate")
	return client.Connect(to, worker.DialOptions()...)
}

// gossip returns the worker's gossip settings, or nil if gossip is off.
func (m workerMember) gossip(ctx context.Context, o gossipOptions) (*worker.Gossip, error) {
	seeds := client.Addrs(m.addr)
	// Listen only on the interface that reaches the coordinator, and keep other networks closed.
	host := ""
	if ip, ok := gossip.LocalAddr(ctx, seeds...); ok {
		host = ip.String()
	}
	at, err := o.resolve(ctx, host, "")
	if err != nil || at.off {
		return nil, err
	}
	return &worker.Gossip{
		Cluster: m.cluster, Pool: m.pool, Seeds: seeds, Bind: at.bind, Advertise: at.advertise, AnyPort: at.anyPort,
	}, nil
}

// peerOff is the value of --peer that disables serving other workers.
const peerOff = "off"

// peer returns the settings for serving other workers, or nil if that is off.
func (m workerMember) peer(ctx context.Context, listen, identity string) (*worker.Peer, error) {
	if listen == peerOff {
		return nil, nil //nolint:nilnil // serving is off
	}
	src, err := pki.OpenDir(identity)
	if err != nil {
		return nil, err
	}
	// Use the interface that reaches the coordinator, as for gossip.
	own, known := gossip.LocalAddr(ctx, client.Addrs(m.addr)...)
	if !known {
		own = netip.IPv4Unspecified()
	}
	ip, port := own, uint64(0)
	if listen != "" {
		host, p, err := net.SplitHostPort(listen)
		if err != nil {
			host, p = strings.Trim(listen, "[]"), "0"
		}
		if port, err = strconv.ParseUint(p, 10, 16); err != nil {
			return nil, usagef("--peer %q: want host:port, as in 10.0.0.1:7482, or off", listen)
		}
		if host != "" {
			if ip, err = resolveHost(ctx, host); err != nil {
				return nil, usagef("--peer %q: %w", listen, err)
			}
		}
	}
	c := &worker.Peer{Identity: src, Bind: netip.AddrPortFrom(ip, uint16(port))}
	if ip.IsUnspecified() && known {
		c.Host = own.String()
	}
	return c, nil
}
