// SPDX-License-Identifier: Apache-2.0

package calendar

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rickar/cal/v2"
	"github.com/rickar/cal/v2/at"
	"github.com/rickar/cal/v2/be"
	"github.com/rickar/cal/v2/cz"
	"github.com/rickar/cal/v2/de"
	"github.com/rickar/cal/v2/ecb"
	"github.com/rickar/cal/v2/es"
	"github.com/rickar/cal/v2/fi"
	"github.com/rickar/cal/v2/fr"
	"github.com/rickar/cal/v2/gb"
	"github.com/rickar/cal/v2/ie"
	"github.com/rickar/cal/v2/it"
	"github.com/rickar/cal/v2/jp"
	"github.com/rickar/cal/v2/no"
	"github.com/rickar/cal/v2/pl"
	"github.com/rickar/cal/v2/pt"
	"github.com/rickar/cal/v2/us"
)

// firstYear is the first for which the library has Japan's present law.
const firstYear = 2007

// builtInRules leaves out countries for which the library has regional or wrong days.
func builtInRules() map[string][]*cal.Holiday {
	bankHoliday := func(month time.Month, day int) *cal.Holiday {
		return &cal.Holiday{Name: "Bank holiday", Month: month, Day: day, Func: cal.CalcDayOfMonth}
	}
	stateFuneral := bankHoliday(time.September, 19).Clone(&cal.Holiday{StartYear: 2022, EndYear: 2022})
	japan := append(slices.Clone(jp.Holidays), &cal.Holiday{Name: "Citizens' Holiday", Func: findCitizensHoliday})
	return map[string][]*cal.Holiday{
		"jp":      japan,
		"jp-bank": append(slices.Clone(japan), bankHoliday(time.December, 31), bankHoliday(time.January, 2), bankHoliday(time.January, 3)),
		"at":      at.Holidays,
		"be":      be.Holidays,
		"cz":      cz.Holidays,
		"de":      de.Holidays,
		"ecb":     ecb.Holidays,
		"es":      es.Holidays,
		"fi":      fi.Holidays,
		"fr":      fr.Holidays,
		"gb":      append(slices.Clone(gb.Holidays), stateFuneral),
		"ie":      ie.Holidays,
		"it":      it.Holidays,
		"no":      no.Holidays,
		"pl":      pl.Holidays,
		"pt":      pt.Holidays,
		"us":      us.Holidays,
	}
}

// findCitizensHoliday returns the day between Japan's two holidays of September if
// there is just one. The library lists these only up to 2032.
func findCitizensHoliday(_ *cal.Holiday, year int) time.Time {
	monday, _ := jp.RespectForTheAgedDay.Calc(year)
	if equinox, _ := jp.AutumnalEquinoxDay.Calc(year); equinox.Day() == monday.Day()+2 {
		return monday.AddDate(0, 0, 1)
	}
	return time.Time{}
}

// builtIn holds the calendars that have been used.
var builtIn struct {
	sync.Mutex
	lists []holidayList
}

func loadBuiltIn(name string) (holidayList, error) {
	builtIn.Lock()
	defer builtIn.Unlock()
	name = strings.ToLower(name)
	if i := slices.IndexFunc(builtIn.lists, func(l holidayList) bool { return l.source == name }); i >= 0 {
		return builtIn.lists[i], nil
	}
	rules := builtInRules()
	if rules[name] == nil {
		return holidayList{}, fmt.Errorf("unknown calendar %.60q; name an .ics or .csv file, or one of %s", name, strings.Join(slices.Sorted(maps.Keys(rules)), ", "))
	}
	cal.DefaultLoc = time.UTC // in the machine's zone a date may have no midnight
	list := holidayList{
		source: name, names: expandRules(rules[name]),
		knownFrom: NewDay(firstYear, time.January, 1), knownUntil: NewDay(LastYear, time.December, 31),
		errUnknown: blameKey("calendar", fmt.Errorf("%q has run out: it has the holidays of %d to %d; use a holiday file for other years", name, firstYear, LastYear)),
	}
	builtIn.lists = append(builtIn.lists, list)
	return list, nil
}

func expandRules(rules []*cal.Holiday) map[Day]string {
	names := map[Day]string{}
	for year := firstYear; year <= LastYear; year++ {
		for _, rule := range rules {
			if actual, observed := rule.Calc(year); !actual.IsZero() {
				names[NewDay(observed.Date())] = rule.Name + ", observed"
				names[NewDay(actual.Date())] = rule.Name
			}
		}
	}
	return names
}
