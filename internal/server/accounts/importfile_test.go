package accounts

import (
	"fmt"
	"strings"
	"testing"
)

func TestSpacesAfterSeparators(t *testing.T) {
	for text, want := range map[string]string{ // the password, or "" for a fault
		"user, password\nada, secret\n":           "secret",
		"user; password\r\nada;   secret\r\n":     "secret",
		"user, password\nada, \"a, b\"\n":         "a, b",
		"sep=;\nuser; password\nada; secret\n":    "secret",
		"user\t kind\t password\nada\t\tsecret\n": "secret",
		"user, password\nada, \" secret\"\n":      "",
		"user,password\nada, secret\n":            "", // the space may belong to the password
	} {
		got := ""
		_, faults := parseImport([]byte(text), func(x *item) { got = x.chosen })
		if got != want || (len(faults) > 0) != (want == "") {
			t.Errorf("%q: got the password %q and %v, want %q", text, got, faults, want)
		}
	}
}

func TestErrorsNameTheColumnOrTheRow(t *testing.T) {
	k := open(t, "")
	k.must(k.user("Sum", "other", Fields{}))
	for text, want := range map[string]string{ // part of the error, or "" if the file is fine
		"user,Serial no,kind,Floor\nada,1,,2":                                 `unknown column "Serial no", "Floor": rename`,
		`[{"user": "ada", "floor": 2}]`:                                       `unknown column "floor"`,
		"ada,hunter2\nbob,secret":                                             "there is no user column",
		"user,kind\nada,other\nTotal,":                                        `:3: "Total" looks like`,
		"user;password\nada;secret\nGRAND TOTAL;1":                            "row of totals",
		"user,kind\nHall,other\nConfidential,":                                "looks like a footer",
		"user,password\nada,#ERROR!":                                          "spreadsheet error",
		"user,password\nada,Err:509":                                          "spreadsheet error",
		"user,password\nada,#NOM?":                                            "spreadsheet error",
		"user,password,attribute.a,attribute.b\nada,#Ab1!,04/03/2026,Hall #2": "",
		"name,username\nHall lamp,lamp":                                       "",
		"user,password\nAda,secret\nBob,":                                     "",
		"user" + strings.Repeat(",", maxColumns):                              ":1: the row has more than",
		"user,attribute.watt\nada,5\nTotal: 1,5":                              "row of totals",
		"user,password\nada,secret\nUser,Password":                            ":3: the row repeats the header",
		"user,password\nada,#N/A":                                             "column password has the spreadsheet error #N/A",
		"user;password\nada;#NV":                                              "column password has the spreadsheet error #NV",
		"user,kind\ntotal,other":                                              "",
		"user,password\nTotal,secret":                                         "",
		"user\nuser\nSum\ntotal-power\nLiving room":                           "",
	} {
		_, err := k.Import(t.Context(), Actor{}, []byte(text), ImportOptions{DryRun: true})
		if got := fmt.Sprint(err); (err == nil) != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestTextAroundATableIsNoUser(t *testing.T) {
	k := open(t, "")
	for text, want := range map[string]string{ // part of the error, or "" if the file has two users
		"Devices, May 2027\nuser;kind\nada;other\nbob;other":              "",
		"Devices,\nSite:,North\nUser Name,Client Id\nada,a\nbob,b":        "",
		"Devices\n\nuser\nada\nbob":                                       "",
		"All devices\nuser\nada\nbob 2":                                   "",
		"Devices\n\nuser,kind\nada,toaster":                               "file:4:",
		"ada\nuser\nzoe":                                                  "there is no user column",
		"ada,hunter2\nuser,password\nzoe,secret":                          "there is no user column",
		"user,kind\nada,other\nbob,other\n2 devices,":                     "looks like a footer",
		"user\nada\nbob\n2 devices":                                       "looks like a footer",
		"user,kind\nada,other\nbob,other\n,\nChecked by the night shift,": "looks like a footer",
		"Devices\n\nuser,kind\n":                                          "the file has no users",
		"user\nada\nbob\n-----":                                           "looks like a footer",
		"ada,\nbob,\nuser,kind\nzoe,other":                                "there is no user column",
		"device,password\nada,hunter2\n\nuser,password\nzoe,secret":       "there is no user column",
		"user,client_id\nKitchen lamp,k1\n,\nHall fan,h1":                 "",
		"user\nKitchen lamp\n\nHall fan\nHall 1: pump\nzoe":               "",
		"user,notes\nKitchen lamp,\"two\nlines\"\nHall fan":               "",
		"user,kind\nada,other\nbob,other\n2 pumps,":                       "looks like a footer",
		"user;kind\nada;other\nStand 01.05.2026;":                         "looks like a footer",
		"user,password\nKitchen,\nHall,\nTotal,2":                         "looks like a footer",
		"user,password\nKitchen,\nHall,\n\ntotal,2":                       "looks like a footer",
		"user,password\nKitchen,secret\nHall,secret\nConfidential,":       "looks like a footer",
		"user\nESP-01\nESP-02\nTotal: 2":                                  "looks like a footer",
		"user\nsensor-1\nsensor-2\nConfidential":                          "looks like a footer",
		"user\nLiving Room 1\nHall 2\nExported on 04.03.2026":             "looks like a footer",
		"user\na4cf12b3c4d5\nb8f009112233\n3c71bf445566":                  "",
		"user\ndoor\nlamp\nGateway":                                       "",
		"user\nSensor1\nSensor2\nGateway":                                 "",
		"user\nadmin\nESP-01\nESP-02":                                     "",
		"user,attribute.max\nFridge1,8\nFridge2,":                         "",
		"user,password\nada,gr\ufffdn":                                    "damaged character",
	} {
		got, err := k.Import(t.Context(), Actor{}, []byte(text), ImportOptions{DryRun: true})
		if (want == "" && (err != nil || got.Added < 2)) || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %d users and %v, want %q", text, got.Added, err, want)
		}
	}
}

func TestNoUserIsTakenForATitleUnnoticed(t *testing.T) {
	k := open(t, "")
	const sorted = "boiler,\nuser,kind\nwasher,other\n"
	got, err := k.Import(t.Context(), Actor{}, []byte(sorted), ImportOptions{})
	if err != nil || got.Added == 0 || !strings.Contains(fmt.Sprint(got.Warnings), "line 1 was ignored") {
		t.Fatalf("got %+v and %v, want a warning about line 1", got, err)
	}
	if _, err := k.Import(t.Context(), Actor{}, []byte("user\nboiler\n"), ImportOptions{}); err != nil {
		t.Fatal(err)
	}
	_, err = k.Import(t.Context(), Actor{}, []byte(sorted), ImportOptions{Prune: true})
	if !strings.Contains(fmt.Sprint(err), "stands above the header") {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestHeadersWithSpaces(t *testing.T) {
	var got *item
	_, faults := parseImport([]byte("User,Client Id,Attribute.Max Temp\nada,a-1,8\n"), func(x *item) { got = x })
	if len(faults) > 0 || *got.ClientID != "a-1" || fmt.Sprint(got.Attributes) != "[max_temp=8]" {
		t.Errorf("got %+v and %v, want the client ID a-1 and max_temp=8", got, faults)
	}
}
