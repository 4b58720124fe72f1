// The log of the library, which only a trace shows.

package main

import "fmt"

// logger formats nothing unless it is true. The library's own logger would take most of the time of a run.
type logger bool

func (logger) Debug(...any)          {}
func (logger) Debugf(string, ...any) {}

func (l logger) Infof(format string, values ...any) {
	if l {
		fmt.Printf(format+"\n", values...)
	}
}

func (l logger) Info(values ...any)                    { l.Infof("%v", values) }
func (l logger) Warning(values ...any)                 { l.Info(values...) }
func (l logger) Error(values ...any)                   { l.Info(values...) }
func (l logger) Warningf(format string, values ...any) { l.Infof(format, values...) }
func (l logger) Errorf(format string, values ...any)   { l.Infof(format, values...) }

func (logger) Panicf(format string, values ...any)   { panic(fmt.Sprintf(format, values...)) }
func (l logger) Fatalf(format string, values ...any) { l.Panicf(format, values...) }
func (l logger) Panic(values ...any)                 { l.Panicf("%s", fmt.Sprint(values...)) }
func (l logger) Fatal(values ...any)                 { l.Panic(values...) }
