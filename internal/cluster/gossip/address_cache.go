// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

const (
	addressCacheFormat = 1
	// maxCachedAddresses bounds each list in the file.
	maxCachedAddresses = 32
	// maxAddressCacheBytes bounds what is read, far above what is written.
	maxAddressCacheBytes = 1 << 16
)

// addressCache is the content of gossip.json: where members were last seen. After a restart
// one address that is still valid is enough to rejoin.
type addressCache struct {
	Format int `json:"format"`
	// The epoch of the last start.
	Epoch uint64 `json:"epoch"`
	// Members are gossip addresses, coordinators first.
	Members []string `json:"members,omitempty"`
	// Coordinators are the addresses of the coordinators' API.
	Coordinators []string `json:"coordinators,omitempty"`
}

func readAddressCache(path string) (addressCache, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return addressCache{}, nil
	}
	if err != nil {
		return addressCache{}, fmt.Errorf("gossip address cache: %w", err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxAddressCacheBytes))
	if err != nil {
		return addressCache{}, fmt.Errorf("gossip address cache %s: %w", path, err)
	}
	var n addressCache
	// It is only a cache: an unreadable file is overwritten.
	if json.Unmarshal(b, &n) != nil || n.Format != addressCacheFormat || len(n.Members) > maxCachedAddresses || len(n.Coordinators) > maxCachedAddresses {
		return addressCache{}, nil
	}
	return n, nil
}

func (n addressCache) write(path string) error {
	n.Format = addressCacheFormat
	b, err := json.Marshal(n)
	if err == nil {
		err = atomicfile.WriteNoSync(path, append(b, '\n'), 0o600)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// update replaces the addresses by those of the present members. The coordinators' addresses
// are kept while none is seen.
func (n *addressCache) update(members []Member) (changed bool) {
	var coordinators, others, api []string
	for _, m := range members {
		switch {
		case m.Self || m.State == Left || m.State == Dead:
		case m.Meta.Role == Coordinator:
			coordinators = append(coordinators, m.Addr.String())
			if m.Meta.GRPC != "" {
				api = append(api, m.Meta.GRPC)
			}
		default:
			others = append(others, m.Addr.String())
		}
	}
	all := append(coordinators, others...)
	all, api = all[:min(len(all), maxCachedAddresses)], api[:min(len(api), maxCachedAddresses)]
	if len(all) == 0 || slices.Equal(all, n.Members) && slices.Equal(api, n.Coordinators) {
		return false
	}
	n.Members = all
	if len(api) > 0 {
		n.Coordinators = api
	}
	return true
}
