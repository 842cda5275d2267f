// tests/console/places.js: which land the chart shows as a policy's own, and where bytes may rest: server/console/places.js
// against the rules of docs/concepts/policy.md. Needs no browser.
// usage: node tests/console/places.js
import assert from 'node:assert/strict';
import { domicile, may_store } from '../../server/console/places.js';

const region = (place, ...tags) => ({ name: place.split('/').at(-1), place, tags });
const regions = [
	region('eu/ie/dublin', 'cloud=aws'),
	region('eu/de/berlin', 'cloud=x'),
	region('us/virginia', 'cloud=aws'),
	region('ap/sg/west'),
	region('plant/hall-3'),
];
const countries = new Set(['ie', 'de', 'fr', 'gb', 'us', 'sg', 'jp']);
const cases = [
	// store_in, never_in; the land; the regions
	[['eu'], [], 'de fr ie', 'dublin berlin'],
	[['eu/de'], [], 'de', 'berlin'],
	[['eu/de/berlin'], [], '', 'berlin'], // not all of Germany
	[['eu/de/berlin/a'], [], '', 'berlin'], // a zone is in its region
	[['eu'], ['eu/ie'], 'de fr', 'berlin'],
	[['eu'], ['eu/ie/dublin/a'], 'de fr ie', 'dublin berlin'], // the rest of the region may
	[['uk'], [], 'gb', ''],
	[['*'], ['us'], 'de fr gb ie jp sg', 'dublin berlin west hall-3'],
	[['ap'], [], 'sg', 'west'], // names no country: those of its regions
	[['cloud=aws'], [], '', 'dublin virginia'],
	[['*'], ['cloud=aws'], 'de fr gb ie jp sg us', 'berlin west hall-3'], // a tag bars regions, not land
	[['plant'], [], '', 'hall-3'],
	[['e'], [], '', ''], // whole parts only
];
for (const [store_in, never_in, land, stored] of cases) {
	const policy = { store_in, never_in };
	const told = `${store_in} without ${never_in}`;
	assert.equal([...domicile(policy, regions, countries)].sort().join(' '), land, `land of ${told}`);
	const allowed = regions.filter((one) => may_store(policy, one)).map(({ name }) => name);
	assert.equal(allowed.join(' '), stored, `regions of ${told}`);
}
console.log(`  ${cases.length} rules are shown as they hold`);
