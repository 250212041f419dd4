// SPDX-License-Identifier: Apache-2.0

package secret

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// KeySize is the length of a key in bytes.
const KeySize = 32

// keyFile is in the directory of a standalone coordinator.
const keyFile = "secret.key"

// version is the first byte of a sealed value, so that the scheme can change.
const version = 1

// ErrKey is wrapped when a value was not encrypted with the keeper's key, or has been
// changed since.
var ErrKey = errors.New("it was encrypted with another key")

// Keeper encrypts and decrypts values.
type Keeper struct {
	load func(create bool) ([]byte, error)

	mu   sync.Mutex
	aead cipher.AEAD // nil: the key is not loaded yet
	key  []byte      // for Derive; nil: not loaded yet
}

// WithKey makes a keeper whose key is known.
func WithKey(key []byte) *Keeper {
	return &Keeper{load: func(bool) ([]byte, error) { return key, nil }}
}

// InDir makes a keeper that has its key in a file of dir. The caller must ensure that no other process
// uses dir.
func InDir(dir string) *Keeper {
	return &Keeper{load: func(create bool) ([]byte, error) { return loadKey(filepath.Join(dir, keyFile), create) }}
}

func loadKey(path string, create bool) ([]byte, error) {
	key, err := os.ReadFile(path)
	if !create || !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	key = make([]byte, KeySize)
	rand.Read(key)
	// Durable before the first value that needs it.
	return key, atomicfile.Write(path, key, 0o600)
}

// cipher returns the AEAD, and loads the key on first use.
func (k *Keeper) cipher(create bool) (cipher.AEAD, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.aead != nil {
		return k.aead, nil
	}
	key, err := k.load(create)
	if err == nil && len(key) != KeySize {
		err = fmt.Errorf("it has %d bytes, not %d", len(key), KeySize)
	}
	if err != nil {
		return nil, fmt.Errorf("key for secrets: %w", err)
	}
	block, err := aes.NewCipher(key)
	if err == nil {
		k.aead, err = cipher.NewGCMWithRandomNonce(block)
	}
	return k.aead, err
}

// Derive returns KeySize bytes that only holders of the key can compute, and that differ for each purpose.
func (k *Keeper) Derive(purpose string) ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.key == nil {
		key, err := k.load(true)
		if err != nil {
			return nil, fmt.Errorf("key for secrets: %w", err)
		}
		k.key = key
	}
	return hkdf.Key(sha256.New, k.key, nil, purpose, KeySize)
}

// Seal encrypts the value of the secret of that name.
func (k *Keeper) Seal(name, value string) ([]byte, error) {
	c, err := k.cipher(true)
	if err != nil {
		return nil, err
	}
	return c.Seal([]byte{version}, nil, []byte(value), []byte(name)), nil
}

// Open decrypts what Seal has made for the same name.
func (k *Keeper) Open(name string, sealed []byte) (string, error) {
	c, err := k.cipher(false)
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("secret %s: %w: this directory's key file is missing", name, ErrKey)
	}
	if err != nil {
		return "", err
	}
	rest, ok := bytes.CutPrefix(sealed, []byte{version})
	if !ok {
		return "", fmt.Errorf("secret %s: it was encrypted by another version of volley", name)
	}
	value, err := c.Open(nil, nil, rest, []byte(name))
	if err != nil {
		return "", fmt.Errorf("secret %s: %w", name, ErrKey)
	}
	return string(value), nil
}
