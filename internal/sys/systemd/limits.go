// SPDX-License-Identifier: Apache-2.0

package systemd

import (
	"fmt"
	"math"
	"reflect"

	"github.com/godbus/dbus/v5"
)

// The D-Bus types of limits that are lists. Their fields are only passed on.
type (
	deviceNumber struct {
		Path  string
		Value uint64
	}
	stringPair    struct{ First, Second string }
	addressPrefix struct {
		Family  int32
		Address []byte
		Bits    uint32
	}
	portRange struct {
		Family, Protocol int32
		Count, First     uint16
	}
	interfaceList struct {
		Allow bool
		Names []string
	}
)

const infinity uint64 = math.MaxUint64

// unsetLimits are the settings of systemd.resource-control(5) that bound what the processes of a
// unit may use, by their names in org.freedesktop.systemd1(5), each with the value that it has
// when it is not set. That value also gives the type.
var unsetLimits = []struct {
	name  string
	value any
}{
	{"CPUWeight", infinity},
	{"CPUQuotaPerSecUSec", infinity},
	{"CPUQuotaPeriodUSec", infinity},
	{"AllowedCPUs", []byte{}},
	{"AllowedMemoryNodes", []byte{}},
	{"MemoryMin", uint64(0)},
	{"MemoryLow", uint64(0)},
	{"MemoryHigh", infinity},
	{"MemoryMax", infinity},
	{"MemorySwapMax", infinity},
	{"MemoryZSwapMax", infinity},
	{"TasksMax", infinity},
	{"IOWeight", infinity},
	{"IODeviceWeight", []deviceNumber{}},
	{"IOReadBandwidthMax", []deviceNumber{}},
	{"IOWriteBandwidthMax", []deviceNumber{}},
	{"IOReadIOPSMax", []deviceNumber{}},
	{"IOWriteIOPSMax", []deviceNumber{}},
	{"IODeviceLatencyTargetUSec", []deviceNumber{}},
	{"DevicePolicy", "auto"},
	{"DeviceAllow", []stringPair{}},
	{"IPAddressAllow", []addressPrefix{}},
	{"IPAddressDeny", []addressPrefix{}},
	{"IPIngressFilterPath", []string{}},
	{"IPEgressFilterPath", []string{}},
	{"SocketBindAllow", []portRange{}},
	{"SocketBindDeny", []portRange{}},
	{"RestrictNetworkInterfaces", interfaceList{Names: []string{}}},
	{"BPFProgram", []stringPair{}},
}

// limits are those of unsetLimits that are set, by name.
type limits map[string]any

// readLimits picks the limits from the properties of a unit. An older systemd lacks some of them.
func readLimits(settings map[string]dbus.Variant) (limits, error) {
	l := limits{}
	for _, unset := range unsetLimits {
		v, ok := settings[unset.name]
		if !ok {
			continue
		}
		// A decoded list of structures has lost its type, and could not be sent again.
		typed := reflect.New(reflect.TypeOf(unset.value))
		if err := v.Store(typed.Interface()); err != nil {
			return nil, fmt.Errorf("%s: %w", unset.name, err)
		}
		if value := typed.Elem().Interface(); !reflect.DeepEqual(value, unset.value) {
			l[unset.name] = value
		}
	}
	return l, nil
}

// changesFrom returns the properties that turn the limits before into l.
func (l limits) changesFrom(before limits) []property {
	var changes []property
	for _, unset := range unsetLimits {
		was, is := before[unset.name], l[unset.name]
		if reflect.DeepEqual(was, is) {
			continue
		}
		// systemd appends to a list, and empties it for an empty one.
		if was != nil {
			changes = append(changes, newProperty(unset.name, unset.value))
		}
		if is != nil {
			changes = append(changes, newProperty(unset.name, is))
		}
	}
	return changes
}
