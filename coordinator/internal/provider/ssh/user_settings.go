// SPDX-License-Identifier: Apache-2.0

package ssh

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/provider/shell"
)

// readUserSettings returns what ssh makes of the user's files and options for a host, by keywords in lower case.
func readUserSettings(options []string, destination string) map[string]string {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second) // for a `Match exec`
	defer cancel()
	// With BatchMode, Debian's ssh has another default for ServerAliveInterval.
	out, _ := shell.Run(ctx, nil, nil, slices.Concat([]string{"ssh", "-G", "-oBatchMode=no"}, options, []string{"--", destination, "true"})...) // the login reports errors
	settings := map[string]string{}
	for line := range strings.Lines(out) {
		keyword, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		settings[keyword] = value
	}
	return settings
}

// defaultOptions leaves out what the user has set, since the command line would win over their files.
func defaultOptions(settings map[string]string) (options []string) {
	isUnset := func(keyword string) bool { return slices.Contains([]string{"", "none", "no", "0"}, settings[keyword]) }
	if isUnset("connecttimeout") {
		options = append(options, "-oConnectTimeout=10")
	}
	if isUnset("serveraliveinterval") {
		options = append(options, "-oServerAliveInterval=5")
	}
	// An open master is always used. One without ControlPersist would keep our session from ending.
	if isUnset("controlpersist") || settings["controlmaster"] != "auto" {
		options = append(options, "-oControlMaster=no")
	}
	return options
}

// defaultCiphers are those of OpenSSH, sorted. Their order differs between its releases.
var defaultCiphers = []string{"aes128-ctr", "aes128-gcm@openssh.com", "aes192-ctr", "aes256-ctr", fastCipher, slowCipher}

const (
	// slowCipher is OpenSSH's first choice. With AES instructions, it costs several times as much as fastCipher.
	slowCipher = "chacha20-poly1305@openssh.com"
	fastCipher = "aes256-gcm@openssh.com"
)

// cipherOptions puts fastCipher first, unless the user has chosen ciphers. A host without it takes the next one.
func cipherOptions(settings map[string]string, hasAES bool) []string {
	ciphers := strings.Split(settings["ciphers"], ",")
	isDefault := ciphers[0] == slowCipher && slices.Equal(slices.Sorted(slices.Values(ciphers)), defaultCiphers)
	if !isDefault || !hasAES {
		return nil
	}
	others := slices.DeleteFunc(ciphers, func(cipher string) bool { return cipher == fastCipher })
	return []string{"-oCiphers=" + fastCipher + "," + strings.Join(others, ",")}
}
