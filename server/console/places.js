// server/console/places.js: which places a selector of a policy names (docs/concepts/policy.md), and which countries on the map a
// place stands for: those that its parts name by two letters, as `eu/ie/eu-west-1` names Ireland, and `eu` all of the Union.
const unions = {
	eu: 'at be bg cy cz de dk ee es fi fr gr hr hu ie it lt lu lv mt nl pl pt ro se si sk'.split(' '),
	uk: ['gb'],
};
const within = (place, prefix) => place === prefix || place.startsWith(prefix + '/');

// Does the selector match the region, or some place inside it?
export function selects(selector, region) {
	return (
		selector === '*' ||
		(selector.includes('=')
			? region.tags.includes(selector)
			: within(region.place, selector) || within(selector, region.place))
	);
}
// May bytes of this policy rest in this region?
export function may_store(policy, region) {
	return (
		policy.store_in.some((selector) => selects(selector, region)) &&
		!policy.never_in.some((selector) =>
			selector.includes('=') ? region.tags.includes(selector) : within(region.place, selector),
		)
	);
}

const lands = (part, countries) => (unions[part] ?? [part]).filter((country) => countries.has(country));

// The land that a selector names: all of a country, or of several. A region, a zone or a tag names places on it, and no land.
function land_of(selector, regions, countries) {
	if (selector === '*') return [...countries];
	const parts = selector.split('/');
	if (parts.some((part) => lands(part, countries).length > 0)) return lands(parts.at(-1), countries);
	// As `ap`: the countries that the regions below it are in.
	const below = regions.filter((region) => within(region.place, selector)).flatMap((region) => region.place.split('/'));
	return below.flatMap((part) => lands(part, countries));
}
// The countries where the policy lets bytes rest, wherever there: of those that the map has.
export function domicile(policy, regions, countries) {
	const land = new Set(policy.store_in.flatMap((selector) => land_of(selector, regions, countries)));
	policy.never_in.flatMap((selector) => land_of(selector, regions, countries)).forEach((country) => land.delete(country));
	return land;
}
