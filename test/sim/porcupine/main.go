// Reads histories of one key from standard input, each a JSON array, and prints for each whether
// Porcupine finds it linearizable.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"math"
	"os"
	"slices"

	"github.com/anishathalye/porcupine"
)

// A value is kept as JSON text, which tells an absent key ("null") from a field that was not
// recorded ("").
type value string

const absent value = "null"

func (v *value) UnmarshalJSON(text []byte) error {
	*v = value(text)
	return nil
}

// See Operation in sim/checker/history.ts.
type operation struct {
	Op, Status     string
	StartNs, EndNs int64
	Args           struct {
		Value, NewValue value
		ExpectOneOf     []value
	}
	Result struct {
		Ok             bool
		Value, Current value
	}
}

func step(state, input, _ any) (bool, any) {
	current, op := state.(value), input.(operation)
	switch op.Op {
	case "get":
		return op.Result.Value == current, current
	case "set":
		return true, op.Args.Value
	case "delete":
		return true, absent
	case "checkAndSet":
		unknown := op.Status == "info"
		if slices.Contains(op.Args.ExpectOneOf, current) {
			return unknown || op.Result.Ok, op.Args.NewValue
		}
		return unknown || !op.Result.Ok && (op.Result.Current == "" || op.Result.Current == current), current
	}
	panic("the model has no operation " + op.Op)
}

func main() {
	register := porcupine.Model{Init: func() any { return absent }, Step: step}
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var history []operation
		if err := input.Decode(&history); err != nil {
			log.Fatal(err)
		}
		var calls []porcupine.Operation
		for _, op := range history {
			switch {
			case op.Status == "ok":
				calls = append(calls, porcupine.Operation{Input: op, Call: op.StartNs, Return: op.EndNs})
			case op.Status == "info" && op.Op != "get":
				// A write with an unknown outcome never returns. If it was not applied, it is ordered last.
				calls = append(calls, porcupine.Operation{Input: op, Call: op.StartNs, Return: math.MaxInt64})
			}
		}
		fmt.Println(porcupine.CheckOperations(register, calls))
	}
}
