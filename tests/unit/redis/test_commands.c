/* tests/unit/redis/test_commands.c: commands on values in memory, beside what redis-server 7.0.15 answers to the same:
 * the transcripts are its own. And the table: in order, and nothing in it that contradicts itself. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "server/redis/commands.h"
#include "server/redis/resp/reader.h"

/* One command a line; of the answers each line ends with a bar. RESP2. */
static const struct transcript {
	const char *commands, *answers;
} transcripts[] = {
	{ "GET k\nSET k v\nGET k\nSTRLEN k\nTYPE k\nTYPE none", "$-1|+OK|$1|v|:1|+string|+none|" },
	{ "SET k 1 NX\nSET k 2 NX\nSET k 3 XX\nGET k\nSET none 1 XX\nGET none", "+OK|$-1|+OK|$1|3|$-1|$-1|" },
	{ "SET k old\nSET k new GET\nSET k newer NX GET\nGET k\nSET none x GET\nSET absent x XX GET\nGET absent",
		"+OK|$3|old|$3|new|$3|new|$-1|$-1|$-1|" },
	{ "SET k v NX XX\nSET k v EX\nSET k v FOO\nSET k v EX 1 PX 1\nSET k v KEEPTTL EX 1\nSET k v NX NX\nGET k",
		"-ERR syntax error|-ERR syntax error|-ERR syntax error|-ERR syntax error|-ERR syntax error|+OK|$1|v|" },
	{ "SET k v EX 0\nSET k v PX -5\nSET k v EX a\nSET k v EX 9223372036854775807\nSET k v PX "
	  "9223372036854775807\nSET k v EX 1.5\nGET k",
		"-ERR invalid expire time in 'set' command|-ERR invalid expire time in 'set' command|-ERR value is not "
		"an integer or out of range|-ERR invalid expire time in 'set' command|-ERR invalid expire time in "
		"'set' command|-ERR value is not an integer or out of range|$-1|" },
	{ "SET k v PXAT 33177117420123\nPEXPIRETIME k\nEXPIRETIME k\nSET k w KEEPTTL\nPEXPIRETIME k\nSET k "
	  "x\nPEXPIRETIME k",
		"+OK|:33177117420123|:33177117420|+OK|:33177117420123|+OK|:-1|" },
	{ "SET k v EXAT 33177117420\nPEXPIRETIME k\nPERSIST k\nPERSIST k\nPEXPIRETIME k\nPERSIST none",
		"+OK|:33177117420000|:1|:0|:-1|:0|" },
	{ "SET k v EXAT 1\nGET k\nSET k v PXAT 1\nEXISTS k\nSET k v EXAT 0\nSET k v EXAT -1",
		"+OK|$-1|+OK|:0|-ERR invalid expire time in 'set' command|-ERR invalid expire time in 'set' command|" },
	{ "SETEX k 0 v\nSETEX k -1 v\nSETEX k x v\nPSETEX k 0 v\nSETEX k 100000000000000000 v\nGET k",
		"-ERR invalid expire time in 'setex' command|-ERR invalid expire time in 'setex' command|-ERR value is "
		"not an integer or out of range|-ERR invalid expire time in 'psetex' command|-ERR invalid expire time "
		"in 'setex' command|$-1|" },
	{ "SETNX k 1\nSETNX k 2\nGETSET k 3\nGETSET none 4\nGETDEL k\nGETDEL k\nGET k",
		":1|:0|$1|1|$-1|$1|3|$-1|$-1|" },
	{ "SET k v PXAT 33177117420123\nGETSET k w\nPEXPIRETIME k", "+OK|$1|v|:-1|" },
	{ "SET k v\nGETEX k PXAT 33177117420123\nPEXPIRETIME k\nGETEX k PERSIST\nPEXPIRETIME k\nGETEX k\nGETEX none EX "
	  "0\nGETEX k EX 0\nGETEX k FOO\nGETEX k PERSIST EX 1\nGETEX k KEEPTTL\nGETEX k EXAT 1\nGET k",
		"+OK|$1|v|:33177117420123|$1|v|:-1|$1|v|$-1|-ERR invalid expire time in 'getex' command|-ERR syntax "
		"error|-ERR syntax error|-ERR syntax error|$1|v|$-1|" },
	{ "INCR k\nINCR k\nDECR k\nINCRBY k 10\nDECRBY k 20\nGET k\nINCRBY k x\nINCRBY k \" 1\"\nINCRBY k 01\nINCRBY k "
	  "+1\nINCRBY k -0",
		":1|:2|:1|:11|:-9|$2|-9|-ERR value is not an integer or out of range|-ERR value is not an integer or "
		"out of range|-ERR value is not an integer or out of range|-ERR value is not an integer or out of "
		"range|-ERR value is not an integer or out of range|" },
	{ "SET k 9223372036854775807\nINCR k\nGET k\nSET k -9223372036854775808\nDECR k\nDECRBY k "
	  "-9223372036854775808\nINCRBY k 9223372036854775808",
		"+OK|-ERR increment or decrement would overflow|$19|9223372036854775807|+OK|-ERR increment or "
		"decrement would overflow|-ERR decrement would overflow|-ERR value is not an integer or out of "
		"range|" },
	{ "SET k a\nINCR k\nSET k \"\"\nINCR k\nSET k \" 1\"\nINCR k\nSET k 1.0\nINCR k\nSET k 00\nINCR k",
		"+OK|-ERR value is not an integer or out of range|+OK|-ERR value is not an integer or out of "
		"range|+OK|-ERR value is not an integer or out of range|+OK|-ERR value is not an integer or out of "
		"range|+OK|-ERR value is not an integer or out of range|" },
	{ "SET k 5 PXAT 33177117420123\nINCR k\nPEXPIRETIME k\nAPPEND k x\nPEXPIRETIME k\nSETRANGE k 0 y\nPEXPIRETIME "
	  "k",
		"+OK|:6|:33177117420123|:2|:33177117420123|:2|:33177117420123|" },
	{ "INCRBYFLOAT k 10.5\nINCRBYFLOAT k 0.1\nINCRBYFLOAT k -5\nSET k 5.0e3\nINCRBYFLOAT k 2.0e2\nINCRBYFLOAT k "
	  "x\nGET k",
		"$4|10.5|$4|10.6|$3|5.6|+OK|$4|5200|-ERR value is not a valid float|$4|5200|" },
	{ "SET k 3\nINCRBYFLOAT k 1.1\nSET k 0.1\nINCRBYFLOAT k 0.2\nSET k \" 1\"\nINCRBYFLOAT k 1\nSET k \"1 "
	  "\"\nINCRBYFLOAT k 1\nSET k 1\nINCRBYFLOAT k +inf\nINCRBYFLOAT k nan\nINCRBYFLOAT k 0x10",
		"+OK|$3|4.1|+OK|$3|0.3|+OK|-ERR value is not a valid float|+OK|-ERR value is not a valid "
		"float|+OK|-ERR increment would produce NaN or Infinity|-ERR value is not a valid float|$2|17|" },
	{ "SET k -1\nINCRBYFLOAT k 1\nSET k 1e-20\nINCRBYFLOAT k 0\nSET k -1e-20\nINCRBYFLOAT k 0\nSET k "
	  "17179869184\nINCRBYFLOAT k 1\nINCRBYFLOAT k 1.00000000000000000001",
		"+OK|$1|0|+OK|$1|0|+OK|$1|0|+OK|$11|17179869185|$11|17179869186|" },
#if __LDBL_MANT_DIG__ == 64 /* The digits depend on the processor's long double. */
	{ "SET k 1e400\nINCRBYFLOAT k 1e300\nSET k 1e4000\nINCRBYFLOAT k 1\nSTRLEN k\nSET k 1e5000\nINCRBYFLOAT k 1",
		"+OK|$401|"
		"100000000000000000002818806839475865145864534336290520386259106935396855340086298620393639948483241605"
		"220940539273176162002958227772592557340238289765933406610177974474345461739178624481166749717237789438"
		"243915933380474706750262466844013592375136038303437354855052449559649790218250382800910684149474024568"
		"98653040951017512658092615827588920183472511643316591362664138176309734806343732497430221946880|+OK|$"
		"4000|"
		"999999999999999999996546387309962378493249258350695763130150833304326194330634235548182164186550927986"
		"276445207312367354021760221736759234417212588195052799996142858243435475450187095821429074130114301467"
		"044502626084944345627533374234082255914622044077450269914711681830777556677357120649203631296339736876"
		"182607953816161203672468102798041894507185733380201957318437640797473774210058296343958130247474660582"
		"807106816226609535024910936098193169594212325387236235572071786785993199711696782353517534488641743594"
		"882749266842422451493159696512492842655731300727200365418160663782964871802633262344596465959941168867"
		"361240121701259812055748928873533443711847934559082701316042663433403614597161129409449926793009764515"
		"831692424208444400504627578931685426469896253751960480464820255883181332019908227481067854696666210627"
		"249700699618652920204661219792796503066301605361205568206085517098902106999847630466816686879832784930"
		"554451695863054570543626786812396309041984072078629509329792323316698930718549346800596351355605227392"
		"652481506453586303495117711566598560617166670824275619896230386187135471918138196137967176193898470450"
		"507392161890714427244982891583908397803799328045255958696550419936825613465027146884424717482364627866"
		"356743713273930651694331128514456889581781152127023433502320280992343931353716868579231427277166784731"
		"040245945314918349069276953832951624324292710544717597495656594985925988025726662343243166098675125860"
		"081634832083772785235237181889664834370094785299105896943354170513234512252404843468832513832293308518"
		"372165567213786539635847103506721416736061711952760527235477144743756093290878935518104108197897176234"
		"655756823076757402730229346054496875208176865682487999437635516392030038509591968867867090776098718766"
		"179343471717576035065141953795610318291012136488463726210226320429532927962036053620376131519455405318"
		"893421840931624641073865620385213899249244440402634221049961914087685592127798877867694789215280685495"
		"078506801472712553673970265696261196440143618793488580342061128674513483866541536569140911046403869466"
		"889934487984582294276337303971968860281044443992803713546889827456535363005944625616997868906559342084"
		"845603827436656722529954935268365077016055190811601172388031517638139082174408719115901484046640842203"
		"646326418292843478018116774697739874304244941310521546388412380157872674696772133455872452047111533586"
		"251643528328239383214050025976237079590719541812226030833100603021010496251168945891286948052102543013"
		"404738222814135055439439021018832686353875308319032957814961739273532534560729380401978961310720443972"
		"905532410692112632267102006670931701283593692569559469491012129199113304035245402941589542133062792457"
		"606820047089253679243514307913738277444034619600259399968366935317655368005431792164842358163978166423"
		"171645953951045675326533799825666452920085293904946885541928909778530329494644975225879188295479455875"
		"333874823517517373007317846625968391643704488907528287791686962799128979218358684967929118907413640552"
		"698863210473761320595915047363159961659256484295243985803317970236819975330669836220140150647940769923"
		"639652151965466159713230973738197390314188954803171318177196896586136000705584679127671259261147561284"
		"797464789860158552766622773892968912821261968114440990558897494398092794843195009826834645964923030568"
		"997854202993279243648645289673592500419478258751647345762435263948009010950729573502046045672563814595"
		"702231739778420903399872125496106089091663409488098355275050888166934930834777283450438830308711334187"
		"810414161221578833020683598118389550166550202002064058921084890241600315636162687316083622556634775026"
		"951259974678686017132680683102908765366034116470880880245402288169904939213957401675614619264441582083"
		"959079789705055192233494740600473887233204284408928530233441790599638119017161016884531643553346123590"
		"208606793593500506300145052217458177244309653838919998912873167932654534827895778806176201880701760251"
		"518685320558987590991070807933360504701011573847810547675055015002062986435782554344195697219027272995"
		"1206648276349901340672|:4000|+OK|-ERR value is not a valid float|" },
#else
	{ "SET k 0x1p64\nINCRBYFLOAT k 1\nSET k 1e5000\nINCRBYFLOAT k 1",
		"+OK|$20|18446744073709551617|+OK|-ERR value is not a valid float|" },
#endif
	{ "APPEND k ab\nAPPEND k cd\nGET k\nAPPEND none \"\"\nEXISTS none", ":2|:4|$4|abcd|:0|:1|" },
	{ "SET k \"Hello World\"\nGETRANGE k 0 4\nGETRANGE k -5 -1\nGETRANGE k 0 -1\nGETRANGE k 5 3\nGETRANGE k -1 "
	  "-5\nGETRANGE k 0 1000\nGETRANGE k -100 2\nGETRANGE k 11 20\nGETRANGE k 10 10\nGETRANGE k x 1\nGETRANGE none "
	  "0 1\nSUBSTR k 0 1\nGETRANGE k -100 -50\nGETRANGE k -50 -100",
		"+OK|$5|Hello|$5|World|$11|Hello World|$0||$0||$11|Hello World|$3|Hel|$0||$1|d|-ERR value is not an "
		"integer or out of range|$0||$2|He|$1|H|$0||" },
	{ "SETRANGE k 0 foo\nSETRANGE k 5 bar\nGET k\nSETRANGE k 1 XX\nGET k\nSETRANGE k -1 x\nSETRANGE k x "
	  "x\nSETRANGE none 5 \"\"\nEXISTS none\nSETRANGE k 10 \"\"\nGET k\nSETRANGE k 536870912 x",
		":3|:8|$8|foo\000\000bar|:8|$8|fXX\000\000bar|-ERR offset is out of range|-ERR value is not an integer "
		"or out of range|:0|:0|:8|$8|fXX\000\000bar|-ERR string exceeds maximum allowed size "
		"(proto-max-bulk-len)|" },
	{ "SETBIT k 7 1\nGET k\nSETBIT k 7 0\nGETBIT k 7\nGETBIT k 1000\nSETBIT k 20 0\nSTRLEN k\nSETBIT k -1 "
	  "1\nSETBIT k 1 2\nSETBIT k x 1\nSETBIT k 1 x\nGETBIT k -1\nGETBIT k x\nGETBIT none 0\nSETBIT none 0 "
	  "0\nSTRLEN none",
		":0|$1|\001|:1|:0|:0|:0|:3|-ERR bit offset is not an integer or out of range|-ERR bit is not an "
		"integer or out of range|-ERR bit offset is not an integer or out of range|-ERR bit is not an integer "
		"or out of range|-ERR bit offset is not an integer or out of range|-ERR bit offset is not an integer "
		"or out of range|:0|:0|:1|" },
	{ "SET k v\nPEXPIREAT k 33177117420000\nPEXPIREAT k 33177117430000 NX\nPEXPIREAT k 33177117430000 "
	  "GT\nPEXPIREAT k 33177117420000 GT\nPEXPIREAT k 33177117420000 LT\nPEXPIREAT k 33177117430000 "
	  "XX\nPEXPIRETIME k",
		"+OK|:1|:0|:1|:0|:1|:1|:33177117430000|" },
	{ "SET k v\nPEXPIREAT k 33177117420000 XX\nPEXPIREAT k 33177117420000 GT\nPEXPIREAT k 33177117420000 "
	  "LT\nPEXPIRETIME k\nEXPIRE k 10 NX XX\nEXPIRE k 10 GT LT\nEXPIRE k 10 NX GT\nEXPIRE k 10 XX GT FOO\nEXPIRE k "
	  "x\nEXPIRE k x FOO\nEXPIRE none 10\nEXPIRE none x",
		"+OK|:0|:0|:1|:33177117420000|-ERR NX and XX, GT or LT options at the same time are not "
		"compatible|-ERR GT and LT options at the same time are not compatible|-ERR NX and XX, GT or LT "
		"options at the same time are not compatible|-ERR Unsupported option FOO|-ERR value is not an integer "
		"or out of range|-ERR Unsupported option FOO|:0|-ERR value is not an integer or out of range|" },
	{ "SET k v\nEXPIRE k 0\nGET k\nSET k v\nEXPIRE k -1\nEXISTS k\nSET k v\nEXPIREAT k 1\nGET k\nSET k v\nEXPIRE k "
	  "9223372036854775807\nPEXPIRE k 9223372036854775807\nPEXPIREAT k 9223372036854775807\nEXPIRE k "
	  "-9223372036854775808\nPEXPIRE k -9223372036854775807\nGET k",
		"+OK|:1|$-1|+OK|:1|:0|+OK|:1|$-1|+OK|-ERR invalid expire time in 'expire' command|-ERR invalid expire "
		"time in 'pexpire' command|:1|-ERR invalid expire time in 'expire' command|:1|$-1|" },
	{ "TTL none\nPTTL none\nSET k v\nTTL k\nPTTL k\nEXPIRETIME k\nEXPIRETIME none",
		":-2|:-2|+OK|:-1|:-1|:-1|:-2|" },
	{ "SET a 1\nSET b 2\nEXISTS a b c a\nMGET a c b a\nTOUCH a b c\nDEL a a c\nUNLINK b b\nMGET a b",
		"+OK|+OK|:3|*4|$1|1|$-1|$1|2|$1|1|:2|:1|:1|*2|$-1|$-1|" },
	{ "RENAME none x\nSET a 1 PXAT 33177117420000\nSET b 2\nRENAME a b\nGET a\nGET b\nPEXPIRETIME b\nRENAME b "
	  "b\nGET b\nSET c 3\nRENAMENX b c\nRENAMENX b d\nGET d\nRENAMENX none d\nRENAMENX d d\nRENAMENX none none",
		"-ERR no such key|+OK|+OK|+OK|$-1|$1|1|:33177117420000|+OK|$1|1|+OK|:0|:1|$1|1|-ERR no such "
		"key|:0|-ERR no such key|" },
	{ "SET a 1 PXAT 33177117420000\nCOPY a b\nPEXPIRETIME b\nCOPY a b\nSET a 2\nCOPY a b REPLACE\nGET "
	  "b\nPEXPIRETIME b\nCOPY none x\nCOPY a a\nCOPY a b FOO\nCOPY none b REPLACE\nGET b\nCOPY a c replace db "
	  "0\nGET c",
		"+OK|:1|:33177117420000|:0|+OK|:1|$1|2|:-1|:0|-ERR source and destination objects are the same|-ERR "
		"syntax error|:0|$1|2|:1|$1|2|" },
	{ "MSET a 1 b 2 a 3\nMGET a b\nMSETNX c 1 a 2\nGET c\nMSETNX c 1 d 2 c 3\nMGET c d\nSET a 1 PXAT "
	  "33177117420000\nMSET a 5\nPEXPIRETIME a",
		"+OK|*2|$1|3|$1|2|:0|$-1|:1|*2|$1|3|$1|2|+OK|+OK|:-1|" },
	{ "SET a ohmytext\nSET b mynewtext\nLCS a b\nLCS a b LEN\nLCS a b IDX\nLCS a b IDX MINMATCHLEN 4\nLCS a b IDX "
	  "MINMATCHLEN 4 WITHMATCHLEN\nLCS a b IDX LEN\nLCS a b FOO\nLCS a b MINMATCHLEN x\nLCS a b MINMATCHLEN\nLCS a "
	  "none\nLCS none none IDX\nLCS a a IDX WITHMATCHLEN\nLCS a b IDX MINMATCHLEN -3",
		"+OK|+OK|$6|mytext|:6|*4|$7|matches|*2|*2|*2|:4|:7|*2|:5|:8|*2|*2|:2|:3|*2|:0|:1|$3|len|:6|*4|$7|"
		"matches|*1|*2|*2|:4|:7|*2|:5|:8|$3|len|:6|*4|$7|matches|*1|*3|*2|:4|:7|*2|:5|:8|:4|$3|len|:6|-ERR If "
		"you want both the length and indexes, please just use IDX.|-ERR syntax error|-ERR value is not an "
		"integer or out of range|-ERR syntax "
		"error|$0||*4|$7|matches|*0|$3|len|:0|*4|$7|matches|*1|*3|*2|:0|:7|*2|:0|:7|:8|$3|len|:8|*4|$7|matches|"
		"*2|*2|*2|:4|:7|*2|:5|:8|*2|*2|:2|:3|*2|:0|:1|$3|len|:6|" },
	{ "SET a abcxdefabc\nSET b xabcyabcdefz\nLCS a b\nLCS a b IDX WITHMATCHLEN\nSET a aaa\nSET b aaaaa\nLCS a b "
	  "IDX\nSET a ab\nSET b ba\nLCS a b\nLCS a b IDX",
		"+OK|+OK|$6|abcabc|*4|$7|matches|*2|*3|*2|:7|:9|*2|:5|:7|:3|*3|*2|:0|:2|*2|:1|:3|:3|$3|len|:6|+OK|+OK|*"
		"4|$7|matches|*1|*2|*2|:0|:2|*2|:2|:4|$3|len|:3|+OK|+OK|$1|b|*4|$7|matches|*1|*2|*2|:1|:1|*2|:0|:0|$3|"
		"len|:1|" },
};

/* --- a store of a few values --------------------------------------------------------------------------------- */

enum { KEYS = 8, NOW_MS = 1797619197 };
static struct entry {
	char key[16];
	struct value value;
} store[KEYS];

static struct value *value_of(struct bytes key)
{
	size_t at = 0;
	while (store[at].key[0] && !bytes_equal(bytes_text(store[at].key), key))
		at++;
	assert_true(at < KEYS && key.size < sizeof(store[at].key));
	memcpy(store[at].key, key.data, key.size);
	return &store[at].value;
}

static void empty_store(void)
{
	for (size_t i = 0; i < KEYS; i++)
		value_free(&store[i].value);
	memset(store, 0, sizeof(store));
}

static void run_command(const struct bytes *arguments, uint32_t count, struct writer *reply)
{
	const struct command *command = command_find(arguments[0]);
	struct value *values[KEYS];
	struct run run = { .arguments = arguments, .argument_count = count, .values = values, .reply = reply };
	assert_non_null(command);
	assert_true(command_arity_fits(command, count));
	uint32_t keys = command_key_count(command, count);
	bool apart = command->kind == COMMAND_COUNT || command->kind == COMMAND_EACH;
	run.now_ms = (int64_t)NOW_MS * 1000;
	run.value_count = apart ? 1 : keys;
	if (command->kind == COMMAND_EACH)
		write_array(reply, keys);
	for (uint32_t i = 0; i < keys; i++) {
		values[apart ? 0 : i] = value_of(arguments[command_key_position(command, i)]);
		if (apart)
			command->run(&run);
	}
	if (!apart)
		command->run(&run);
	if (command->kind == COMMAND_COUNT)
		write_number(reply, run.sum);
}

/* What is borrowed from a request goes with it: as in a transaction, requests live until the end here. */
static void play(const char *lines, struct writer *reply)
{
	static struct reader readers[64];
	size_t count = 0;
	for (const char *line = lines; *line; count++) {
		struct reader *reader = &readers[count];
		size_t size = strcspn(line, "\n"), room;
		assert_true(count < 64);
		reader_init(reader);
		uint8_t *to = reader_room(reader, &room);
		assert_true(to && room > size);
		memcpy(to, line, size);
		to[size] = '\n';
		reader_filled(reader, size + 1);
		assert_int_equal(reader_next(reader, false), READER_REQUEST);
		run_command(reader->arguments, reader->count, reply);
		line += size + (line[size] == '\n');
	}
	empty_store();
	while (count > 0)
		reader_free(&readers[--count]);
}

static void test_transcripts(void **state)
{
	(void)state;
	for (size_t i = 0; i < sizeof(transcripts) / sizeof(transcripts[0]); i++) {
		struct writer reply;
		char answers[8192];
		size_t size = 0;
		writer_init(&reply, RESP2);
		play(transcripts[i].commands, &reply);
		struct bytes bytes = writer_bytes(&reply);
		assert_true(bytes.size < sizeof(answers));
		for (size_t at = 0; at < bytes.size; at++) {
			char c = ((const char *)bytes.data)[at];
			if (c != '\n')
				answers[size++] = c == '\r' ? '|' : c;
		}
		answers[size] = '\0';
		if (strcmp(answers, transcripts[i].answers) != 0)
			fail_msg("%s\n\nexpected %s\nanswered %s", transcripts[i].commands, transcripts[i].answers,
				answers);
		writer_free(&reply);
	}
}

/* Larger than the store takes: one answer, and nothing is done. */
static void test_too_large(void **state)
{
	(void)state;
	static const char error[] = "-ERR string exceeds maximum allowed size (proto-max-bulk-len)\r\n";
	static const uint8_t large[VALUE_LIMIT + 1];
	const struct bytes value = bytes_of(large, sizeof(large)), key = bytes_text("k");
	const struct {
		struct bytes arguments[5];
		uint32_t count;
		const char *answer;
	} cases[] = {
		{ { bytes_text("set"), key, value }, 3, error },
		{ { bytes_text("set"), key, value, bytes_text("get") }, 4, error },
		{ { bytes_text("set"), key, value, bytes_text("get"), bytes_text("nx") }, 5, "$1\r\nv\r\n" },
		{ { bytes_text("getset"), key, value }, 3, error },
		{ { bytes_text("append"), key, value }, 3, error },
		{ { bytes_text("mset"), key, value }, 3, error },
		{ { bytes_text("setnx"), bytes_text("none"), value }, 3, error },
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct writer reply;
		writer_init(&reply, RESP2);
		value_set(value_of(key), bytes_text("v"), EXPIRES_NEVER);
		run_command(cases[i].arguments, cases[i].count, &reply);
		assert_true(bytes_equal(writer_bytes(&reply), bytes_text(cases[i].answer)));
		assert_true(bytes_equal(value_of(key)->bytes, bytes_text("v")));
		writer_free(&reply);
	}
	empty_store();
}

/* --- what is a function of the clock ------------------------------------------------------------------------- */

static void test_times(void **state)
{
	(void)state;
	struct writer reply;
	writer_init(&reply, RESP2);
	play("SET k v EX 10\nPTTL k\nTTL k\nPEXPIRETIME k\nPEXPIRE k 1499\nTTL k\nPEXPIRE k 1500\nTTL k\nGETEX k PX "
	     "5\nPTTL k",
		&reply);
	write_raw(&reply, bytes_text("."));
	struct bytes bytes = writer_bytes(&reply);
	assert_string_equal(strtok((char *)(uintptr_t)bytes.data, "."),
		"+OK\r\n:10000\r\n:10\r\n:1797619207000\r\n:1\r\n:1\r\n:1\r\n:2\r\n$1\r\nv\r\n:5\r\n");
	writer_free(&reply);
}

/* --- the table ----------------------------------------------------------------------------------------------- */

static void test_table(void **state)
{
	(void)state;
	for (uint32_t i = 0; i < command_count; i++) {
		const struct command *command = &commands[i];
		bool values = command->kind != COMMAND_CONNECTION && command->kind != COMMAND_TASK;
		assert_true(i == 0 || strcmp(commands[i - 1].name, command->name) < 0);
		assert_ptr_equal(command_find(bytes_text(command->name)), command);
		assert_int_equal((command->run != NULL) + (command->script != NULL), values);
		assert_int_equal(command->answer != NULL, command->kind == COMMAND_CONNECTION);
		assert_int_equal(command->task != NULL, command->kind == COMMAND_TASK);
		assert_true(!command->run || command->key_first > 0);
		assert_true(command->key_first == 0 || command->key_step > 0);
		assert_true(command->key_first == 0 ||
			    abs(command->arity) + (command->script != NULL) > command->key_first);
		assert_non_null(command->summary);
		assert_non_null(command->syntax);
	}
	assert_ptr_equal(command_find(bytes_text("gEt")), command_find(bytes_text("get")));
	assert_null(command_find(bytes_text("")));
	assert_null(command_find(bytes_of("get\0", 4)));
	assert_null(command_find(bytes_text("getgetgetgetgetgetget")));
}

static void test_keys(void **state)
{
	(void)state;
	const struct command *mset = command_find(bytes_text("mset")), *mget = command_find(bytes_text("mget"));
	assert_true(command_arity_fits(mset, 5));
	assert_false(command_is_whole(mset, 4));
	assert_true(command_is_whole(mset, 5));
	assert_int_equal(command_key_count(mset, 5), 2);
	assert_int_equal(command_key_position(mset, 1), 3);
	assert_int_equal(command_key_count(mget, 4), 3);
	assert_int_equal(command_key_count(command_find(bytes_text("ping")), 1), 0);
}

/* Blind is what may be written without a look at what is there. */
static void test_blind(void **state)
{
	(void)state;
	static const struct {
		const char *line;
		bool blind;
	} cases[] = { { "SET k v", true }, { "SET k v EX 10", true }, { "SET k v NX", false }, { "SET k v GET", false },
		{ "SET k v KEEPTTL", false }, { "SETEX k 1 v", true }, { "SETNX k v", false }, { "MSET k v", true },
		{ "MSETNX k v", false }, { "INCR k", false }, { "DEL k", false } };
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct reader reader;
		size_t room, size = strlen(cases[i].line);
		reader_init(&reader);
		uint8_t *to = reader_room(&reader, &room);
		assert_non_null(to);
		memcpy(to, cases[i].line, size);
		to[size] = '\n';
		reader_filled(&reader, size + 1);
		assert_int_equal(reader_next(&reader, false), READER_REQUEST);
		assert_int_equal(command_is_blind(command_find(reader.arguments[0]), reader.arguments, reader.count),
			cases[i].blind);
		reader_free(&reader);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_transcripts),
		cmocka_unit_test(test_too_large),
		cmocka_unit_test(test_times),
		cmocka_unit_test(test_table),
		cmocka_unit_test(test_keys),
		cmocka_unit_test(test_blind),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
