// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"fmt"
	"time"
)

// Event is a health change or an XID of a device.
type Event struct {
	Device int
	UUID   string
	// Health is the device's health after the event.
	Health Health
	// XID is NVIDIA's error code, or 0 if the event is not an XID.
	XID uint32
	// Class is the XID's class. Other faults count as Hardware.
	Class Class
	// Reason is a human-readable description.
	Reason string
	At     time.Time
}

// Fails says whether the event makes the device unusable. The fault of a program on a device that has
// failed before does not count.
func (e *Event) Fails() bool { return e.Health != Healthy && (e.XID == 0 || e.Class == Hardware) }

// Class says whose fault an XID is.
type Class uint8

const (
	// Info is only reported; it does not affect health.
	Info Class = iota
	// Application is the fault of a program that uses the device.
	Application
	// Hardware is the fault of the device, its links, or its driver: the device is unusable until an
	// operator intervenes.
	Hardware
)

func (c Class) String() string {
	switch c {
	case Info:
		return "information"
	case Application:
		return "application"
	case Hardware:
		return "hardware"
	}
	return "unknown"
}

// RecoveryText describes a value of the Recovery field, the action that the driver requests.
func RecoveryText(action uint64) string {
	switch action {
	case 0:
		return "nothing"
	case 1:
		return "a reset of the GPU"
	case 2:
		return "a reboot of the node"
	case 3:
		return "an end to all peer-to-peer work"
	case 4:
		return "an end to all work, then a reset of the GPU"
	case 5:
		return "recovery of the IMEX domain"
	case 6:
		return "a reset of the GPU's PCIe bus"
	case 7:
		return "a reboot of the system"
	}
	return fmt.Sprintf("action %d", action)
}
