// SPDX-License-Identifier: Apache-2.0

package gpuname

import (
	"strconv"
	"testing"
)

func TestResolveList(t *testing.T) {
	t.Parallel()
	devices := []Identity{{0, "GPU-aa", ""}, {1, "GPU-ab", ""}, {2, "MIG-x", "GPU-c"}, {2, "MIG-y", "GPU-c"}, {-1, "counted-0", ""}}
	for list, want := range map[string]string{
		"1": "1", " 1, 0,": "01", "1,1": "1", "2": "23", "GPU-ab": "1", "GPU-c": "23", "MIG-y,0": "03",
		"": "", "-1": "", "all": "", "GPU-": "", "GPU-a": "", "0,-1,1": "0", "1,7,0": "01", "GPU-lost,1": "1", "99999999999999999999": "",
	} {
		got := ""
		for i, isListed := range ResolveList(list, devices) {
			if isListed {
				got += strconv.Itoa(i)
			}
		}
		if got != want {
			t.Errorf("%q names the devices %q, want %q", list, got, want)
		}
	}
}

func TestReadVisibleList(t *testing.T) {
	t.Parallel()
	const cuda = "CUDA_VISIBLE_DEVICES"
	for _, c := range []struct {
		env  map[string]string
		want string
	}{
		{nil, "unset"},
		{map[string]string{cuda: ""}, ""},
		{map[string]string{cuda: "2,\xff"}, "2,?"},
		{map[string]string{cuda: "2", "VOLLEY_JOB_ID": "1"}, "unset"},
		{map[string]string{cuda: "2", "SLURM_JOB_ID": "1"}, "unset"},
	} {
		got := "unset"
		list := ReadVisibleList(func(name string) (string, bool) {
			value, ok := c.env[name]
			return value, ok
		})
		if list != nil {
			got = *list
		}
		if got != c.want {
			t.Errorf("%q: got %q, want %q", c.env, got, c.want)
		}
	}
}
