// The pages of `domctl report` on the production cluster, with text that could break a page. Each is opened from its file, as a
// reader does, and saved as a picture and as a PDF.
import { spawnSync } from 'node:child_process';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { check, picture_path, View } from './browser.js';
import { app, scratch_file } from './routes.js';

const NAME = 'cust/<img src=x onerror=alert(1)>"שלום';
const A4_TEXT_PX = 658; // 174 mm, which the margins leave.
// In domctl's escapes.
const ITEMS = [
	['name', 'Ada Lovelace'],
	['address', '12 St James Square\\x0aLondon'],
	['</td></table><script>alert(1)</script>', '</code><style>*{display:none}</style><!-- &amp;'],
	['عنوان', 'شارع النيل 12, القاهرة'],
	['invoice-\\xe2\\x80\\xaefdp.exe', 'bell \\x07, escape \\x1b[31m'],
	['\\xff\\xfe\\x00', '\\x89PNG\\x00\\xff'],
	['empty', ''],
	['k'.repeat(1000), 'ü'.repeat(12000)],
];

function write_data() {
	const rows = Array.from({ length: 150 }, (_, index) => JSON.stringify({ key: `${NAME}/orders/${index}`, value: `${index}.00 EUR` }));
	for (const [key, value] of ITEMS) app('eu-west-1', 'key', 'put', `${NAME}/${key}`, value, '--home', 'eu');
	writeFileSync(scratch_file('orders.jsonl'), rows.join('\n'));
	app('eu-west-1', 'key', 'import', scratch_file('orders.jsonl'));
	writeFileSync(scratch_file('scan.pdf'), Buffer.alloc(1500000, 'x'));
	app('eu-west-1', 'key', 'put', `${NAME}/scan`, `@${scratch_file('scan.pdf')}`);
	app('eu-west-1', 'alias', 'set', '<b>עדה</b>@example.net', NAME);
	app('eu-central-1', 'key', 'get', `${NAME}/address`);
}

// Runs in the browser.
function find_flaws() {
	const { document, innerWidth } = globalThis;
	const flaws = document.documentElement.scrollWidth > innerWidth ? ['it is wider than the paper'] : [];
	for (const cell of document.querySelectorAll('th, td, dd, td > code'))
		if (cell.scrollWidth > cell.clientWidth + 1) flaws.push(`"${cell.textContent.slice(0, 40)}" overflows its cell`);
	if (document.querySelector('script, img, body style, code b')) flaws.push('a text has become markup');
	// eslint-disable-next-line no-control-regex
	if (/[\u0000-\u0008\u001b\u202e\ufffd]/.test(document.body.textContent)) flaws.push('it has an invisible or broken character');
	return flaws;
}

async function check_report(browser, name, exit_code, words, selectors) {
	const file = picture_path(`report-${name}.html`);
	const { status, stderr } = spawnSync('domctl', ['--certs', scratch_file('officer'), 'report', ...words, '--file', file]);
	check(status === exit_code, `report ${name} exits with ${status}: ${stderr}`);
	const view = await View.create(browser, pathToFileURL(file).href, { viewport: { width: A4_TEXT_PX, height: 1000 } });
	view.name = `report ${name}`;
	await view.page.goto(view.base);
	await view.shows(...selectors);
	await view.audit();
	await view.page.emulateMedia({ media: 'print' });
	for (const flaw of await view.page.evaluate(find_flaws)) check(false, `${view.name}: ${flaw}`);
	const pdf = await view.page.pdf({ path: picture_path(`report-${name}.pdf`), preferCSSPageSize: true });
	check(/MediaBox \[0 0 59[45]\.?\d* 84[12]/.test(pdf.toString('latin1')), `${view.name} is not printed on A4`);
	return view.page;
}

export async function check_reports(browser) {
	cpSync(`${process.env.PRODUCTION_DIR}/admins/auditor`, scratch_file('officer'), { recursive: true });
	for (const file of ['client-eu-west-1.crt', 'client-eu-west-1.key'])
		cpSync(`${process.env.PRODUCTION_APP}/${file}`, scratch_file(`officer/${file}`));
	write_data();

	const shown = ['dd:has-text("onerror=alert(1)")', 'td:has-text("{display:none}")', '.control:text-is("U+202E")', 'text=Too large'];
	const page = await check_report(browser, 'subject', 15, ['subject', NAME], shown);
	const [download] = await Promise.all([page.waitForEvent('download'), page.click('small:has-text("a long text") a')]);
	check(readFileSync(await download.path(), 'utf8') === ITEMS.at(-1)[1], 'the attachment is not the whole value');
	await page.close();
	await (await check_report(browser, 'residency', 0, ['residency'], ['.verdict', 'td:has-text("Germany")'])).close();
}
