//! The names of languages in players' menus. Each is in its own language (RFC 8216 section 4.3.4.1).

use crate::media::Language;

/// Pairs of an ISO 639-1 code and a name.
const NAMES: &str = "ar:العربية,bg:Български,bn:বাংলা,bs:Bosanski,ca:Català,cs:Čeština,cy:Cymraeg,da:Dansk,de:Deutsch,\
    el:Ελληνικά,en:English,es:Español,et:Eesti,eu:Euskara,fa:فارسی,fi:Suomi,fr:Français,ga:Gaeilge,gd:Gàidhlig,\
    gl:Galego,he:עברית,hi:हिन्दी,hr:Hrvatski,hu:Magyar,id:Bahasa Indonesia,is:Íslenska,it:Italiano,ja:日本語,\
    ko:한국어,lt:Lietuvių,lv:Latviešu,mk:Македонски,ms:Bahasa Melayu,nl:Nederlands,no:Norsk,pl:Polski,pt:Português,\
    ro:Română,ru:Русский,sk:Slovenčina,sl:Slovenščina,sq:Shqip,sr:Српски,sv:Svenska,sw:Kiswahili,ta:தமிழ்,th:ไทย,\
    tr:Türkçe,uk:Українська,ur:اردو,vi:Tiếng Việt,zh:中文";

/// Returns the name of a common language, and the code of any other.
pub(super) fn language_name(language: &Language) -> &str {
    let code = language.shortest();
    let mut names = NAMES.split(',').filter_map(|pair| pair.split_once(':'));
    names.find(|(known, _)| *known == code).map_or(code, |(_, name)| name)
}
