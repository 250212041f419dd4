// SPDX-License-Identifier: Apache-2.0

package state

import "testing"

// TestUseOfManyDevices: a worker that has had thousands of devices, one after the
// other, makes no snapshot that cannot be read.
func TestUseOfManyDevices(t *testing.T) {
	t.Parallel()
	c := newChunk(0, 10, 0)
	c.addDeviceUse(3, deviceUse{attempt: 1, devices: []uint32{maxDevices, 1 << 20}})
	c.addDeviceUse(3, deviceUse{attempt: 2, devices: []uint32{7}})
	positions, records := c.snapshotUse()
	got := newChunk(0, 10, 0)
	if err := got.readUse(positions, records); err != nil {
		t.Fatal(err)
	}
	if u := got.deviceUseOf(3, 1); u == nil || len(u.devices) != 2 || u.devices[1] != 1<<20 || got.deviceUseOf(3, 2) == nil {
		t.Errorf("read back: %+v", got.use)
	}
}
