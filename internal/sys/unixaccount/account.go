// SPDX-License-Identifier: Apache-2.0

package unixaccount

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Account is a person's account on this machine.
type Account struct {
	Name     string
	UID, GID uint32
	// Groups is sorted, and includes GID.
	Groups      []uint32
	Home, Shell string
}

// Refusals. Any other error of Lookup may pass by itself, as when a directory server is down.
var (
	ErrUnknown = errors.New("there is no such account")
	ErrSystem  = errors.New("it is a system account")
)

const (
	lookupTimeout = 10 * time.Second
	// defaultFirstUID is UID_MIN where login.defs does not set it.
	defaultFirstUID = 1000
	// nobodyUID is -2 in 16 bits, and wideNobodyUID in 32. The id after each, -1, stands for none.
	nobodyUID     = 1<<16 - 2
	wideNobodyUID = 1<<32 - 2
)

// namePattern also admits the ann@lab.example of SSSD.
var namePattern = lazyregexp.New(`^[A-Za-z0-9_][A-Za-z0-9._@-]{0,127}$`)

// systemNames belong to the system wherever they exist.
var systemNames = []string{"root", "toor", "daemon", "bin", "sys", "sync", "adm", "sshd", "www-data", "nobody", "nfsnobody"}

// CheckName refuses what cannot be a person's account on any machine. It looks nothing up.
func CheckName(name string) error {
	switch {
	case !namePattern.MatchString(name):
		return fmt.Errorf("account %q: want 1 to 128 letters, digits, '-', '_', '.' and '@', beginning with a letter, a digit or '_'", text.Clip(name, 200))
	case strings.Trim(name, "0123456789") == "": // getent would take it for a user id
		return fmt.Errorf("account %s: want its name, not its number", name)
	case slices.Contains(systemNames, name):
		return fmt.Errorf("account %s: %w", name, ErrSystem)
	}
	return nil
}

// Lookup returns the account of that name. It refuses root, nobody, and accounts below UID_MIN of /etc/login.defs.
func Lookup(name string) (Account, error) {
	if err := CheckName(name); err != nil {
		return Account{}, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	a, err := findAccount(ctx, programDirs, name)
	if err == nil {
		defs, _ := os.ReadFile("/etc/login.defs") // without it the default holds
		err = checkIsPerson(a, firstPersonUID(string(defs)))
	}
	if err != nil {
		return Account{}, fmt.Errorf("account %s: %w", name, err)
	}
	return a, nil
}

// checkIsPerson ignores UID_MAX, because directory servers give out ids far above it.
func checkIsPerson(a Account, firstUID uint32) error {
	isReserved := a.UID == nobodyUID || a.UID == nobodyUID+1 || a.UID >= wideNobodyUID
	switch {
	case a.UID == 0, isReserved:
		return fmt.Errorf("%w (user id %d)", ErrSystem, a.UID)
	case a.UID < firstUID:
		return fmt.Errorf("%w (user id %d, and UID_MIN is %d)", ErrSystem, a.UID, firstUID)
	case slices.Contains(a.Groups, 0):
		return fmt.Errorf("%w (it is in root's group)", ErrSystem)
	}
	return nil
}

// firstPersonUID reads UID_MIN from the text of login.defs.
func firstPersonUID(loginDefs string) uint32 {
	first := uint32(defaultFirstUID)
	for line := range strings.Lines(loginDefs) {
		words := strings.Fields(line)
		if len(words) < 2 || words[0] != "UID_MIN" {
			continue
		}
		if n, err := strconv.ParseUint(words[1], 0, 32); err == nil {
			first = uint32(n)
		}
	}
	return first
}
