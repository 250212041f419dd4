// SPDX-License-Identifier: Apache-2.0

package systemd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/godbus/dbus/v5"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// Names of org.freedesktop.systemd1(5).
const (
	busName          = "org.freedesktop.systemd1"
	managerPath      = "/org/freedesktop/systemd1"
	managerInterface = busName + ".Manager"
	unitInterface    = busName + ".Unit"
	serviceInterface = busName + ".Service"
)

// property is a setting of a unit, as D-Bus has it.
type property struct {
	Name  string
	Value dbus.Variant
}

func newProperty(name string, value any) property { return property{name, dbus.MakeVariant(value)} }

// manager is a connection to systemd, of the machine or of a user.
type manager struct{ conn *dbus.Conn }

// dialManager connects to the manager's own socket, as systemctl does: it needs no D-Bus daemon,
// and admits root and the manager's user. The connection ends with ctx.
func dialManager(ctx context.Context, socket string) (*manager, error) {
	raw, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, err
	}
	conn, err := dbus.NewConn(raw, dbus.WithContext(ctx))
	if err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	m := &manager{conn}
	if err = conn.Auth([]dbus.Auth{dbus.AuthExternal(strconv.Itoa(os.Geteuid()))}); err == nil {
		err = m.ping(ctx)
	}
	if err != nil {
		m.close()
		return nil, fmt.Errorf("connect to %s: %w", socket, err)
	}
	return m, nil
}

// ping asks until systemd answers. A message that it has read together with the end of the
// authentication can stay in its buffer until the next one comes (sd-bus 252, bus-socket.c).
func (m *manager) ping(ctx context.Context) error {
	for backoff := clock.NewBackoff(20*time.Millisecond, clock.NoLimit); ; {
		short, cancel := context.WithTimeout(ctx, backoff.Next())
		err := m.conn.Object(busName, managerPath).CallWithContext(short, "org.freedesktop.DBus.Peer.Ping", 0).Err
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
	}
}

func (m *manager) close() { _ = m.conn.Close() }

// call calls a method of the manager. The result, if there is one, is stored in result.
func (m *manager) call(ctx context.Context, result any, method string, args ...any) error {
	return m.callObject(ctx, result, managerPath, managerInterface+"."+method, args...)
}

// get stores one property of a unit in result.
func (m *manager) get(ctx context.Context, result any, unit dbus.ObjectPath, name string) error {
	return m.callObject(ctx, result, unit, "org.freedesktop.DBus.Properties.Get", unitInterface, name)
}

// serviceSettings returns the properties of a service by name.
func (m *manager) serviceSettings(ctx context.Context, service string) (map[string]dbus.Variant, error) {
	var path dbus.ObjectPath
	if err := m.call(ctx, &path, "GetUnit", service); err != nil {
		return nil, err
	}
	var settings map[string]dbus.Variant
	err := m.callObject(ctx, &settings, path, "org.freedesktop.DBus.Properties.GetAll", serviceInterface)
	return settings, err
}

func (m *manager) callObject(ctx context.Context, result any, path dbus.ObjectPath, method string, args ...any) error {
	c := m.conn.Object(busName, path).CallWithContext(ctx, method, 0, args...)
	err := c.Err
	if err == nil && result != nil {
		err = c.Store(result)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	return nil
}

// startOwnScope moves this process into a new scope with delegated cgroups.
func (m *manager) startOwnScope(ctx context.Context, name, description string, more ...property) error {
	properties := append([]property{
		newProperty("Description", description),
		newProperty("PIDs", []uint32{uint32(os.Getpid())}),
		// Also makes OOMPolicy=continue the default (systemd PR 25385), a setting that 249 refuses
		// for scopes: there an OOM kill never stops one.
		newProperty("Delegate", true),
		newProperty("CollectMode", "inactive-or-failed"),
		// Instead of DefaultTasksMax=. A limit among the other properties wins.
		newProperty("TasksMax", infinity),
	}, more...)
	var noOtherUnits []struct {
		Name       string
		Properties []property
	}
	if err := m.call(ctx, nil, "StartTransientUnit", name, "fail", properties, noOtherUnits); err != nil {
		return err
	}
	return m.awaitActive(ctx, name)
}

// awaitActive waits for the job that starts the unit.
func (m *manager) awaitActive(ctx context.Context, name string) error {
	var path dbus.ObjectPath
	if err := m.call(ctx, &path, "GetUnit", name); err != nil {
		return err
	}
	for backoff := clock.NewBackoff(time.Millisecond, 100*time.Millisecond); ; {
		var job struct {
			ID   uint32 // 0: none
			Path dbus.ObjectPath
		}
		if err := m.get(ctx, &job, path, "Job"); err != nil {
			return err
		}
		if job.ID == 0 {
			break
		}
		time.Sleep(backoff.Next())
	}
	var state string
	if err := m.get(ctx, &state, path, "ActiveState"); err != nil {
		return err
	}
	if state != "active" {
		return fmt.Errorf("%s is %s; journalctl has the cause", name, state)
	}
	return nil
}

// listUnits returns the names of the loaded units that match the glob.
func (m *manager) listUnits(ctx context.Context, glob string) ([]string, error) {
	var rows [][]any
	if err := m.call(ctx, &rows, "ListUnitsByPatterns", []string{}, []string{glob}); err != nil {
		return nil, err
	}
	var names []string
	for _, row := range rows {
		if name, ok := row[0].(string); ok {
			names = append(names, name)
		}
	}
	return names, nil
}
