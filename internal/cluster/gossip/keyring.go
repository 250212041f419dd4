// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"

	"github.com/hashicorp/memberlist"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

const (
	// KeySize is the size of a key, for AES-256.
	KeySize = 32

	keyringFormat = 1
	// A rotation needs two keys. Each is tried on every packet from an outsider,
	// so there should be few.
	maxKeys = maxListedKeys
)

// NewKey makes a key.
func NewKey() []byte {
	key := make([]byte, KeySize)
	rand.Read(key) // it never fails: it ends the program instead
	return key
}

// Fingerprint names a key without showing it.
func Fingerprint(key []byte) string {
	return fmt.Sprintf("%08x", fingerprint(key))
}

func fingerprint(key []byte) uint32 {
	sum := sha256.Sum256(key)
	return binary.BigEndian.Uint32(sum[:4])
}

// Keyring holds the keys of one Node: the first encrypts, all decrypt. If it
// has a file, changes are written there first, so a restarted node has every
// key that it has announced.
type Keyring struct {
	path string
	ring *memberlist.Keyring

	mu      sync.Mutex
	changed func()
}

// NewKeyring returns a keyring without a file. The first key is the one in use.
func NewKeyring(keys ...[]byte) (*Keyring, error) {
	if err := checkKeys(keys); err != nil {
		return nil, err
	}
	ring, err := memberlist.NewKeyring(cloneKeys(keys), slices.Clone(keys[0]))
	if err != nil {
		return nil, fmt.Errorf("gossip keyring: %w", err)
	}
	return &Keyring{ring: ring}, nil
}

// CreateKeyring writes a new file; it fails if there is one.
func CreateKeyring(path string, keys ...[]byte) (*Keyring, error) {
	k, err := NewKeyring(keys...)
	if err != nil {
		return nil, err
	}
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		if err == nil {
			err = fs.ErrExist
		}
		return nil, fmt.Errorf("create gossip keyring %s: %w", path, err)
	}
	k.path = path
	if err := k.save(keys); err != nil {
		return nil, err
	}
	return k, nil
}

// LoadKeyring reads a file that CreateKeyring wrote. A file that others than its
// owner may read is an error: a key that leaked opens the cluster's gossip.
func LoadKeyring(path string) (*Keyring, error) {
	keys, err := readKeys(path)
	if err != nil {
		return nil, err
	}
	k, err := NewKeyring(keys...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	k.path = path
	return k, nil
}

// Keys returns the keys, the one in use first.
func (k *Keyring) Keys() [][]byte { return cloneKeys(k.ring.GetKeys()) }

// Install adds a key for decryption only. Installing a key twice is no error.
func (k *Keyring) Install(key []byte) error {
	return k.change("install", func(keys [][]byte) ([][]byte, error) {
		if indexOfKey(keys, key) >= 0 {
			return keys, nil
		}
		return append(keys, key), nil
	})
}

// Use makes an installed key the one that encrypts. Members without it can no
// longer read this node's messages; see Node.Lacking.
func (k *Keyring) Use(key []byte) error {
	return k.change("use", func(keys [][]byte) ([][]byte, error) {
		i := indexOfKey(keys, key)
		if i < 0 {
			return nil, fmt.Errorf("key %s is not installed: install it on every node first", Fingerprint(key))
		}
		return append([][]byte{key}, slices.Delete(keys, i, i+1)...), nil
	})
}

// Remove drops a key that is not in use. A key that is not there is no error.
func (k *Keyring) Remove(key []byte) error {
	return k.change("remove", func(keys [][]byte) ([][]byte, error) {
		switch i := indexOfKey(keys, key); i {
		case -1:
			return keys, nil
		case 0:
			return nil, fmt.Errorf("key %s is in use: use another one first", Fingerprint(key))
		default:
			return slices.Delete(keys, i, i+1), nil
		}
	})
}

// Replace sets all keys; the first one encrypts. The caller must know that all
// members have that one. Setting the same keys again changes nothing.
func (k *Keyring) Replace(keys [][]byte) error {
	return k.change("replace", func([][]byte) ([][]byte, error) { return cloneKeys(keys), nil })
}

func (k *Keyring) change(what string, f func([][]byte) ([][]byte, error)) error {
	k.mu.Lock()
	had := k.Keys()
	keys, err := f(cloneKeys(had))
	if err == nil {
		err = checkKeys(keys)
	}
	if err == nil && slices.EqualFunc(had, keys, bytes.Equal) {
		k.mu.Unlock()
		return nil
	}
	if err == nil && k.path != "" {
		err = k.save(keys)
	}
	if err == nil {
		err = k.apply(keys)
	}
	changed := k.changed
	k.mu.Unlock()
	if err != nil {
		return fmt.Errorf("%s gossip key: %w", what, err)
	}
	if changed != nil {
		changed()
	}
	return nil
}

// watch calls f after every change.
func (k *Keyring) watch(f func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.changed = f
}

// apply brings memberlist's ring to these keys.
func (k *Keyring) apply(keys [][]byte) error {
	for _, key := range keys {
		if err := k.ring.AddKey(slices.Clone(key)); err != nil {
			return err
		}
	}
	if err := k.ring.UseKey(keys[0]); err != nil {
		return err
	}
	for _, key := range k.ring.GetKeys() {
		if indexOfKey(keys, key) >= 0 {
			continue
		}
		if err := k.removeFromRing(key); err != nil {
			return err
		}
	}
	return nil
}

// removeFromRing removes an unused key from memberlist's ring. RemoveKey shifts
// the later keys within a slice that memberlist reads without a lock, so the
// key is first moved to the end. During that, another key of the ring encrypts
// for a few microseconds: a member without it may lose a packet, as can always
// happen.
func (k *Keyring) removeFromRing(key []byte) error {
	keys := k.ring.GetKeys()
	behind := keys[indexOfKey(keys, key)+1:]
	for _, other := range behind {
		if err := k.ring.UseKey(other); err != nil {
			return err
		}
	}
	if len(behind) > 0 {
		if err := k.ring.UseKey(keys[0]); err != nil {
			return err
		}
	}
	return k.ring.RemoveKey(key)
}

// keyringFile is the content of the file. Keys are base64 there.
type keyringFile struct {
	Format int      `json:"format"`
	Keys   [][]byte `json:"keys"`
}

func (k *Keyring) save(keys [][]byte) error {
	b, err := json.MarshalIndent(keyringFile{Format: keyringFormat, Keys: keys}, "", "  ")
	if err != nil {
		return fmt.Errorf("write %s: %w", k.path, err)
	}
	if err := atomicfile.Write(k.path, append(b, '\n'), 0o600); err != nil {
		return fmt.Errorf("write %s: %w", k.path, err)
	}
	return nil
}

func readKeys(path string) ([][]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("gossip keyring: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("gossip keyring: %w", err)
	}
	if info.Mode().Perm()&0o077 != 0 {
		return nil, fmt.Errorf("gossip keyring %s: mode %#o lets others read the keys: chmod 600 it, and rotate the keys if others may have read them",
			path, info.Mode().Perm())
	}
	if info.Size() > 1<<16 {
		return nil, fmt.Errorf("gossip keyring %s: %d bytes: not a keyring", path, info.Size())
	}
	var file keyringFile
	dec := json.NewDecoder(f)
	dec.DisallowUnknownFields()
	if err := dec.Decode(&file); err != nil {
		return nil, fmt.Errorf("gossip keyring %s: damaged: %w", path, err)
	}
	if file.Format != keyringFormat {
		return nil, fmt.Errorf("gossip keyring %s: format %d: this program knows %d", path, file.Format, keyringFormat)
	}
	if err := checkKeys(file.Keys); err != nil {
		return nil, fmt.Errorf("gossip keyring %s: %w", path, err)
	}
	return file.Keys, nil
}

func checkKeys(keys [][]byte) error {
	if len(keys) == 0 || len(keys) > maxKeys {
		return fmt.Errorf("%d gossip keys: must be 1 to %d", len(keys), maxKeys)
	}
	for i, key := range keys {
		if len(key) != KeySize {
			return fmt.Errorf("gossip key %d has %d bytes: must be %d", i+1, len(key), KeySize)
		}
		if indexOfKey(keys[:i], key) >= 0 {
			return fmt.Errorf("gossip key %d is there twice", i+1)
		}
	}
	return nil
}

func indexOfKey(keys [][]byte, key []byte) int {
	return slices.IndexFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) })
}

func cloneKeys(keys [][]byte) [][]byte {
	all := make([][]byte, len(keys))
	for i, key := range keys {
		all[i] = slices.Clone(key)
	}
	return all
}

// fingerprints names the keys for other members, the one in use first.
func (k *Keyring) fingerprints() []uint32 {
	var all []uint32
	for _, key := range k.ring.GetKeys() {
		all = append(all, fingerprint(key))
	}
	return all
}

func hasKey(keys []uint32, want uint32) bool { return slices.Contains(keys, want) }
